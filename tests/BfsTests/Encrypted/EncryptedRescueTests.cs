using System.Text;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsCore.State;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsSim;
using BfsTests.Rescue;
using ChunkedDrive = BfsTests.Fuse.ChunkedDrive;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Encrypted;

/// <summary>The rescue of an encrypted directory: with its recovery key, and later by the independent script.</summary>
public sealed class EncryptedRescueTests : IDisposable
{
    private const long DriveBytes = 8 << 20;

    private static readonly string s_longName = new('n', 255), s_longTarget = new('t', 4095);

    private readonly EncryptedDrive _drive = new(sizeBytes: DriveBytes);
    private readonly StoredDrive _stored = new(DriveBytes);
    private readonly byte[] _data = ChunkedDrive.Data(100_000);
    private readonly FileHandle _file, _sparse;

    /// <summary>Some of everything is under each of two keys.</summary>
    public EncryptedRescueTests()
    {
        KeyedMount mount = _drive.Owner;
        _drive.MountWithGrant();
        FileHandle directory = mount.Mkdir(_drive.Top, "secret");
        _file = mount.Save(directory, s_longName, _data);
        mount.Ok(mount.Files.SymlinkAsync(KeyedMount.Root, directory, "link"u8, KeyedMount.Bytes(s_longTarget)));
        mount.SetXattr(_file, "user.a=b", "secret");
        _drive.RevokeAllBut();
        mount.Save(_drive.Top, "small", "secret");
        mount.Save(FileHandle.Root, "plain", "text");
        mount.Ok(mount.Files.LinkAsync(KeyedMount.Root, _file, directory, "hard"u8));
        OpenFile sparse = mount.Timed.Create("sparse", directory);
        mount.Write(sparse, 1_500_000, "early"u8);
        mount.Write(sparse, 3_000_000, "secret"u8);
        mount.Truncate(sparse.Handle, 5_000_000);
        mount.Close(sparse);
        _sparse = sparse.Handle;
        mount.SetXattr(_sparse, "user.c", new string('x', 1000));
    }

    public void Dispose()
    {
        _stored.Dispose();
        _drive.Dispose();
    }

    [Fact]
    public void The_recovery_key_gives_plaintext_and_so_does_the_script_from_an_archive_without_it()
    {
        string replica = Save();
        var without = new Rescued(replica);
        Assert.Equal(-1, without.Archive.AsSpan().IndexOf("secret"u8));
        Assert.Contains(without.Report.Findings, finding => finding.Text.StartsWith("/private is encrypted"));
        Assert.Empty(without.Report.DamagedFiles);
        Assert.False(Rescued.Check(replica).IsDamaged);
        File.WriteAllBytes(Path.Combine(_stored.Root, "encrypted.tar"), without.Archive);
        File.WriteAllBytes(Path.Combine(_stored.Root, "rescued.tar"),
            new Rescued([replica], keys: [_drive.Recovery]).Archive);
        File.WriteAllBytes(Path.Combine(_stored.Root, "data"), _data);

        const string Expected = "secret 2 4096 5000000 secret b'secret'\n";
        Assert.Equal("text" + Expected + Expected, Shell.Run(_stored.Root, $$"""
            echo {{_drive.Recovery.ToText()}} | '{{Repository.Root}}/scripts/decrypt-archive.py' encrypted.tar later
            mkdir rescued; tar -xf rescued.tar --xattrs --xattrs-include='user.*' -C rescued; cat rescued/plain
            for copy in rescued later; do
              cd $copy/private/secret
              cmp hard ../../../data; cmp {{s_longName}} hard
              echo $(cat ../small) $(stat -c %h hard) $(readlink link | wc -c) $(stat -c %s sparse) \
                $(tail -c +3000001 sparse | tr -d '\0') \
                $(python3 -c 'import os; print(os.getxattr("hard", "user.a=b"))')
              cd ../../..
            done
            diff -r --no-dereference rescued/private later/private
            mkdir bsd; bsdtar -xf rescued.tar -C bsd ./private/secret/sparse
            cmp {bsd,later}/private/secret/sparse
            python3 -c 'import sys, tarfile
            sys.stdout.buffer.write(tarfile.open("rescued.tar").extractfile("./private/secret/sparse").read())' |
              cmp - later/private/secret/sparse
            """));
    }

    [Fact]
    public void A_wrong_recovery_key_is_refused_and_an_altered_block_is_reported()
    {
        byte[] block = _drive.StoredBlock(_file, 1);
        block[50] ^= 1;
        _drive.ReplaceBlock(_file, 1, block);
        string replica = Save();

        Assert.Contains("opens no directory", Assert.Throws<IOException>(
            () => new Rescued([replica], keys: [RecoveryKey.Generate(new SimRandom(9))])).Message);
        var rescued = new Rescued([replica], keys: [_drive.Recovery]);
        Assert.Contains(rescued.Report.DamagedFiles, damage =>
            damage.Problem.StartsWith("1 blocks were written as zeros"));
        File.WriteAllBytes(Path.Combine(_stored.Root, "rescued.tar"), rescued.Archive);
        Assert.Equal("hard.damaged\nlink\nnnn~.damaged\nsparse\n", Shell.Run(_stored.Root, """
            mkdir out; tar -xf rescued.tar -C out; ls out/private/secret | sed -E 's/n+~[0-9a-f]{16}/nnn~/'
            """));
    }

    [Fact]
    public void The_script_keeps_the_suffix_of_a_damaged_file()
    {
        string replica = Save();
        _stored.Damage(_stored.Volume.OffsetOf(_stored.Volume.GetInode(_sparse.Inode).XattrBlock) + 4000);
        File.WriteAllBytes(Path.Combine(_stored.Root, "encrypted.tar"), new Rescued(replica).Archive);

        Assert.Equal("sparse.damaged\n", Shell.Run(_stored.Root, $"""
            echo {_drive.Recovery.ToText()} | '{Repository.Root}/scripts/decrypt-archive.py' encrypted.tar later
            ls later/private/secret | grep sparse
            """));
    }

    [Theory]
    [InlineData("False")]
    [InlineData("True")]
    public void The_script_gives_a_damaged_file_no_name_of_an_intact_one(string isDamagedLast)
    {
        FileHandle directory = _drive.Owner.HandleOf(_drive.Top, "secret");
        _drive.Owner.Save(directory, "sparse.damaged", "intact");
        _drive.Owner.Mkdir(directory, "sparse.damaged.1");
        string replica = Save();
        _stored.Damage(_stored.Volume.OffsetOf(_stored.Volume.GetInode(_sparse.Inode).XattrBlock) + 4000);
        File.WriteAllBytes(Path.Combine(_stored.Root, "rescued.tar"), new Rescued(replica).Archive);

        Assert.Equal("intact5000000\n", Shell.Run(_stored.Root, $"""
            python3 -c 'import tarfile
            archive, raw = tarfile.open("rescued.tar"), open("rescued.tar", "rb").read()
            parts = [(m.name.count("/"), m.name.endswith(".damaged") == {isDamagedLast}, m.offset, archive.offset)
                     for m in iter(archive.next, None)]
            with open("sorted.tar", "wb") as out:
                out.write(b"".join(raw[start:end] for *_, start, end in sorted(parts)) + bytes(1024))'
            echo {_drive.Recovery.ToText()} | '{Repository.Root}/scripts/decrypt-archive.py' sorted.tar later
            cd later/private/secret; cat sparse.damaged; test -d sparse.damaged.1; stat -c %s sparse.damaged.2
            """));
    }

    [Fact]
    public void A_path_that_is_too_deep_on_an_encrypted_drive_is_decrypted_in_lost_and_found()
    {
        using EncryptedDrive drive = new(sizeBytes: DriveBytes, isWhole: true);
        FileHandle deepest = Enumerable.Range(0, 11).Aggregate(drive.Top, (at, _) => drive.Owner.Mkdir(at, s_longName));
        drive.Owner.Save(deepest, "f", "secret");
        string replica = Save(drive);
        var rescued = new Rescued([replica], keys: [drive.Recovery]);
        File.WriteAllBytes(Path.Combine(_stored.Root, "rescued.tar"), rescued.Archive);
        File.WriteAllBytes(Path.Combine(_stored.Root, "encrypted.tar"), new Rescued(replica).Archive);

        Assert.Empty(rescued.Report.DamagedFiles);
        Assert.Equal("secretsecret", Shell.Run(_stored.Root, $$"""
            echo {{drive.Recovery.ToText()}} | '{{Repository.Root}}/scripts/decrypt-archive.py' encrypted.tar later
            tar -xOf rescued.tar --wildcards '*lost+found/*/f'; cat later/lost+found/*/f
            """));
    }

    private string Save(EncryptedDrive? drive = null)
    {
        StateRegion from = (drive ?? _drive).Drive.Region, to = _stored.Files.Pages.Window(0, DriveBytes);
        for (long at = 0; at < DriveBytes; at += 4096)
        {
            to.SetPage(at, from.Read(at, 4096));
        }
        return _stored.SaveAndStop();
    }
}
