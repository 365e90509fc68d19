using BfsClient.Mount.Windows;
using BfsDrive.Protocol;
using static BfsTests.Windows.DokanDrive;
using static BfsTests.Windows.DokanDriver;

namespace BfsTests.Windows;

#pragma warning disable CA1416 // See DokanDrive.
[Collection("Dokan")]
public class DokanSnapshotTests
{
    [Fact]
    public void Snapshots_are_read_in_any_case_and_are_write_protected()
    {
        const string file = @"\.snapshots\Monday\Thesis.tex";
        const uint writeAttributes = 0x100;
        using DokanDrive drive = new();
        Save(@"\Thesis.tex", "old");
        Assert.Equal($"{NtStatus.ObjectPathNotFound}", Text(@"\.SNAPSHOTS\monday\thesis.tex"));
        drive.TakeSnapshot("Monday");
        Save(@"\Thesis.tex", "new");
        Assert.Equal("old", Text(@"\.SNAPSHOTS\monday\thesis.tex"));
        drive.TakeSnapshot("Tuesday");
        Assert.Equal("new", Text(@"\.Snapshots\TUESDAY\thesis.tex"));
        Assert.Equal(["Monday", "Tuesday"], Names(@"\.snapshots"));
        Assert.Equal(["Thesis.tex"], Names(@"\"));
        Assert.Equal([".snapshots"], Names(@"\", ".SNAPSHOTS"));

        Assert.All((NtStatus[])
        [
            Use(file, Write, Disposition.Open, _ => NtStatus.Success),
            Use(file, Read, Disposition.OverwriteIf, _ => NtStatus.Success),
            Use(file + "2", Write, Disposition.Create, _ => NtStatus.Success),
            Use(@"\.snapshots\new", Read, Disposition.Create, _ => NtStatus.Success, DirectoryFile),
            Use(file, Delete, Disposition.Open, _ => NtStatus.Success, DeleteOnClose),
            Use(file, Delete, Disposition.Open, h => SetDelete(h, true)),
            Use(@"\.snapshots", Delete, Disposition.Open, h => SetDelete(h, true), DirectoryFile),
            Use(file, Delete, Disposition.Open, h => Move(h, @"\moved", false)),
            Use(file, Read | writeAttributes, Disposition.Open, h => SetBasic(h, attributes: 1, written: 0)),
        ], status => Assert.Equal(NtStatus.MediaWriteProtected, status));
        Assert.Equal(NtStatus.Success, Use(file, MaximumAllowed, Disposition.Open, _ => NtStatus.Success));
        Assert.Equal("old", Text(file));
    }

    [Fact]
    public void A_mounted_snapshot_is_the_root_and_has_the_live_inode_numbers()
    {
        using WindowsDrive drive = new();
        FileHandle file = drive.MakeOnLinux("File", "old");
        drive.MountSnapshot();
        drive.MakeOnLinux("later", "new");
        Assert.Equal(["File"], drive.Names(@"\"));
        Assert.Equal(("old", file.Inode), (drive.Read(@"\FILE"), drive.Details(@"\file").Index));
        Assert.Equal(NtStatus.MediaWriteProtected, drive.TryOpen(@"\file").Status);
    }
}
