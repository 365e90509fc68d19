using System.Text;
using BfsClient.Mount.Dokan;
using BfsClient.Mount.Windows;
using BfsCore.Hosting;
using static BfsTests.Windows.DokanDrive;
using static BfsTests.Windows.DokanDriver;

namespace BfsTests.Windows;

/// <summary>
/// The drive through DokanNet, as Windows' driver would use it. After each test the driver has to be content: see
/// tests/dokan/dokan2.c.
/// </summary>
#pragma warning disable CA1416 // See DokanDrive.
[Collection("Dokan")]
public class DokanTests
{
    private static readonly string[] s_names = ["a", "A", "b.txt", "B.TXT", "dir", "Dir", "e"];

    [Fact]
    public void Files_are_made_read_listed_renamed_and_deleted()
    {
        using DokanDrive drive = new();
        Assert.Equal(("Übung", "NTFS", Serial), Volume());
        Assert.InRange(Space().Available, 1u << 20, Space().Total);
        Assert.Equal(NtStatus.Success, Use("\\Ordner", Read, Disposition.Create, _ => NtStatus.Success, DirectoryFile));
        Save("\\Ordner\\größe 漢字.txt", "line\r\nline\n");
        Assert.Equal("line\r\nline\n", Text("\\ordner\\GRÖßE 漢字.TXT"));
        Assert.Equal(["größe 漢字.txt"], Names("\\Ordner"));
        Assert.Equal([], Names("\\Ordner", "*.doc"));
        Assert.Equal(NtStatus.Success,
            Use("\\Ordner\\größe 漢字.txt", Delete, Disposition.Open, h => Move(h, "\\b", false)));
        Assert.Equal(["Ordner", "b"], Names("\\"));
        Assert.Equal(NtStatus.CannotDelete, Use("\\", Delete, Disposition.Open, h => SetDelete(h, true)));
        Assert.Equal(NtStatus.Success, Use("\\b", Delete, Disposition.Open, h => SetDelete(h, true)));
        Assert.Equal(NtStatus.Success,
            Use("\\Ordner", Delete, Disposition.Open, _ => NtStatus.Success, DirectoryFile | DeleteOnClose));
        Assert.Empty(Names("\\"));
    }

    /// <summary>Windows writes pages after the program has unmapped the file and closed its handle.</summary>
    [Fact]
    public void Mapped_pages_are_written_after_the_handle_is_closed()
    {
        using DokanDrive drive = new();
        Save("\\mapped", new string('a', 5000));
        Assert.Equal(NtStatus.Success, Create("\\mapped", Read | Write, Disposition.Open, out nint handle));
        byte[] page = new byte[4096];
        Assert.Equal(NtStatus.Success, ReadFile(handle, 4096, page, out int read));
        Assert.Equal(904, read);
        Array.Fill(page, (byte)'b');
        Cleanup(handle);
        Assert.Equal(NtStatus.Success, WriteFile(handle, 4096, page, paging: true));
        Close(handle);
        Assert.Equal(new string('a', 4096) + new string('b', 904), Text("\\mapped"));
    }

    /// <summary>The library has two threads here: the other programs' requests wait in the driver.</summary>
    [Fact]
    public void Requests_without_a_thread_survive_an_outage_of_minutes()
    {
        using DokanDrive drive = new(TimeSpan.FromMilliseconds(5));
        Task<NtStatus>[] programs = StallPrograms(drive);
        SkipMinutes(4);
        drive.Answer();
        Assert.All(programs, p => Assert.Equal(NtStatus.Success, p.Result));
    }

    [Fact]
    public void The_first_free_thread_fetches_all_requests_which_then_wait_as_long_as_it_takes()
    {
        using DokanDrive drive = new(TimeSpan.FromMilliseconds(5));
        Task<NtStatus>[] programs = StallPrograms(drive);
        while (Calls(fetched: true) + Calls(fetched: false) == programs.Length)
        {
            drive.OnLoop(() => drive.Invoker.Pending.Take(1).ToList().ForEach(_ => drive.Invoker.Execute(0)));
            Thread.Sleep(10);
        }
        int queued = Calls(fetched: false);
        SkipMinutes(20);
        drive.Answer();
        Assert.All(programs, p => Assert.Equal(NtStatus.Success, p.Result));
        Assert.Equal(0, queued);
    }

    [Fact]
    public async Task A_relay_ends_though_calls_wait_for_the_replicas()
    {
        using DokanDrive drive = new(TimeSpan.FromMilliseconds(5));
        Task<NtStatus>[] programs = StallPrograms(drive);
        await OnThread(() =>
        {
            drive.EndRelay();
            return true;
        }).WaitAsync(TimeSpan.FromMinutes(1), TestContext.Current.CancellationToken);
        Assert.All(await Task.WhenAll(programs), status => Assert.Equal(NtStatus.IoDeviceError, status));
    }

    private static Task<NtStatus>[] StallPrograms(DokanDrive drive)
    {
        drive.OnLoop(() => drive.Invoker.Held = true);
        Task<NtStatus>[] programs = [.. Enumerable.Range(0, 10).Select(i =>
            OnThread(() => Create($"\\{i}", Read, Disposition.Create, out _, options: DirectoryFile)))];
        Assert.True(SpinWait.SpinUntil(() => Calls(fetched: false) == programs.Length - 2, 60_000));
        return programs;
    }

    private static Task<T> OnThread<T>(Func<T> call) =>
        Task.Factory.StartNew(call, default, TaskCreationOptions.LongRunning, TaskScheduler.Default);

    private static void SkipMinutes(int minutes)
    {
        for (int i = 0; i < 2 * minutes; i++)
        {
            Skip(30_000);
        }
    }

    /// <summary>
    /// Windows' driver looks whether it is answered, and may do so before a machine that wakes has answered.
    /// </summary>
    [Fact]
    public void A_drive_that_is_lost_in_sleep_comes_back()
    {
        using DokanDrive drive = new(sleepBeat: TimeSpan.FromMilliseconds(200));
        Save("\\kept", "text");
        Assert.Equal(NtStatus.Success, Create("\\open", Read | Write, Disposition.Create, out nint handle));
        Assert.Equal(NtStatus.Success, WriteFile(handle, 0, "half"u8));
        drive.OnLoop(() => Thread.Sleep(700));
        Lose('B');
        Assert.True(SpinWait.SpinUntil(() => drive.Warnings.Count == 1 && drive.IsUsable, 60_000));
        Assert.Equal(("text", "half"), (Text("\\kept"), Text("\\open")));
    }

    [Theory]
    [InlineData(DokanNet.DokanStatus.DriverInstallError, "driver does not run: install Dokany 2")]
    [InlineData(DokanNet.DokanStatus.StartError, "driver does not run: install Dokany 2")]
    [InlineData(DokanNet.DokanStatus.VersionError, "driver does not run: install Dokany 2")]
    [InlineData(DokanNet.DokanStatus.DriveLetterError, "choose a free drive letter")]
    [InlineData(DokanNet.DokanStatus.MountError, "B:\\ is in use")]
    public void A_failed_mount_says_what_to_do(DokanNet.DokanStatus refusal, string advice)
    {
        Load();
        using EventLoop loop = new();
        using DokanFrontEnd front = new(loop, null!, "B:\\", isReadOnly: false, _ =>
            new DokanOperations(loop, null!, new Volume("", 0), new SecurityText(0, ""), _ => true));
        Refuse((int)refusal);
        Assert.Equal("", front.Start());
        while (front.IsServing)
        {
            loop.RunOnce();
        }
        Assert.Contains(advice, front.Failure, StringComparison.Ordinal);
        Assert.False(front.IsUsable);
    }

    [Fact]
    public void A_drive_that_somebody_ejects_is_gone()
    {
        using DokanDrive drive = new();
        Lose('B');
        Assert.True(SpinWait.SpinUntil(() => !drive.IsServing, 60_000));
        Assert.Empty(drive.Warnings);
    }

    [Fact]
    public void Many_programs_use_the_drive_at_once()
    {
        using DokanDrive drive = new();
        Parallel.For(0, 8, i =>
        {
            for (int n = 0; n < 50; n++)
            {
                Save($"\\{i}-{n}", $"{i}{n}");
                Assert.Equal($"{i}{n}", Text($"\\{i}-{n}"));
            }
        });
        Assert.Equal(400, Names("\\").Length);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Random_sequences_end_as_Microsoft_documents_it(int seed)
    {
        using DokanDrive drive = new();
        WindowsModel model = new();
        Random random = new(seed);
        List<(nint Real, WindowsModel.Handle Model)> open = [];
        var log = new StringBuilder();
        for (int i = 0; i < 2000; i++)
        {
            if (open.Count == 0 || random.Next(3) == 0)
            {
                OpenSomething();
                continue;
            }
            int chosen = random.Next(open.Count);
            (nint real, WindowsModel.Handle handle) = open[chosen];
            if (open.Count > 6 || random.Next(3) == 0)
            {
                log.AppendLine($"close {handle.Node.Path}");
                Close(real);
                WindowsModel.Close(handle);
                open.RemoveAt(chosen);
                continue;
            }
            UseIt(real, handle);
        }
        open.ForEach(o => Close(o.Real));
        open.ForEach(o => WindowsModel.Close(o.Model));
        Compare(model.Root);

        void OpenSomething()
        {
            string path = NewPath();
            uint access = random.Next(8) switch
            {
                0 => Read,
                1 => Write,
                2 => Delete,
                3 => 0x80,
                _ => Read | Write | Delete,
            };
            uint share = random.Next(4) == 0 ? (uint)random.Next(8) : ShareAll;
            var disposition = (Disposition)random.Next(6);
            // Mostly what the name says, or directories would soon have all names.
            bool directory = path.EndsWith("dir", StringComparison.OrdinalIgnoreCase) != (random.Next(50) == 0);
            uint options = (directory ? DirectoryFile : 0) | (random.Next(10) == 0 ? DeleteOnClose : 0);
            if (!directory && random.Next(2) == 0)
            {
                options |= NonDirectoryFile;
            }
            uint attributes = random.Next(50) == 0 ? 1u : 0x80;
            if (model.Find(path).Parent is { DeletePending: true }
                || model.Find(path).Node is { DeletePending: true, Handles.Count: 0 })
            {
                return;
            }
            NtStatus expected =
                model.Create(path, access, disposition, share, options, attributes == 1,
                out WindowsModel.Handle? handle);
            Expect($"open {path} access {access:x} share {share} {disposition} options {options:x} "
                + $"attributes {attributes}", expected,
                Create(path, access, disposition, out nint real, share, options, attributes));
            if (handle is not null)
            {
                open.Add((real, handle));
            }
        }

        void UseIt(nint real, WindowsModel.Handle handle)
        {
            WindowsModel.Node node = handle.Node;
            byte[] data = new byte[random.Next(1, 9000)];
            random.NextBytes(data);
            switch (random.Next(9))
            {
                case 0 or 1 when handle.Writes && !node.IsDirectory:
                    long at = random.Next(3) == 0 ? -1 : random.Next(20_000);
                    bool paging = at >= 0 && random.Next(4) == 0;
                    Expect($"write {node.Path} {data.Length} at {at} paging {paging}", NtStatus.Success,
                        WriteFile(real, at, data, paging));
                    WindowsModel.Write(handle, at, data, paging);
                    break;
                case 2 when handle.Reads && !node.IsDirectory:
                    int from = random.Next(20_000);
                    NtStatus status = ReadFile(real, from, data, out int read);
                    byte[] expected = [.. node.Data.Skip(from).Take(data.Length)];
                    Expect($"read {node.Path} {data.Length} at {from}", expected.Length == 0 ? EndOfFile
                        : NtStatus.Success, status);
                    Assert.True(expected.AsSpan().SequenceEqual(data.AsSpan(0, read)), log.ToString());
                    break;
                case 3 when handle.Writes && !node.IsDirectory:
                    int end = random.Next(20_000);
                    Expect($"end {node.Path} at {end}", NtStatus.Success, SetEnd(real, end));
                    WindowsModel.SetEnd(handle, end);
                    break;
                case 4 when handle.Deletes:
                    bool pending = random.Next(3) > 0;
                    Expect($"delete {node.Path} {pending}", WindowsModel.SetDelete(handle, pending),
                        SetDelete(real, pending));
                    break;
                case 5 or 7 when handle.Deletes:
                    Rename(real, handle);
                    break;
                case 6:
                    bool readOnly = !node.IsDirectory && random.Next(25) == 0;
                    long written = DateTime.UnixEpoch.AddTicks(random.NextInt64(1L << 53)).ToFileTimeUtc();
                    Expect($"set {node.Path} {readOnly}", NtStatus.Success,
                        SetBasic(real, readOnly ? 1u : 0x80, written));
                    node.IsReadOnly = readOnly;
                    Assert.Equal(NtStatus.Success, Details(real, out Entry set));
                    Assert.Equal(written, set.Written);
                    WindowsModel.SetWritten(handle, written);
                    break;
                default:
                    Expect($"details {node.Path}", NtStatus.Success, Details(real, out Entry details));
                    Assert.Equal((AttributesOf(node), node.Data.Length), (details.Attributes, details.Length));
                    Assert.True((node.Written ?? details.Written) == details.Written, log.ToString());
                    break;
            }
        }

        void Rename(nint real, WindowsModel.Handle handle)
        {
            string path = NewPath();
            (WindowsModel.Node? parent, _) = model.Find(path);
            // Dokan's driver does not tell open handles below a directory that it is renamed.
            if (handle.Node.DeletePending || parent is { DeletePending: true } || parent?.IsBelow(handle.Node) == true
                || handle.Node.Children.Values.Any(c => c.IsInUse))
            {
                return;
            }
            bool replace = random.Next(2) == 0;
            string what = $"move {handle.Node.Path} to {path} replace {replace}";
            Expect(what, model.Move(handle, path, replace), Move(real, path, replace));
        }

        // Seldom deep, so that what is made meets what is there.
        string NewPath() => string.Concat(Enumerable.Range(0, random.Next(5) switch { 0 => 3, 1 => 2, _ => 1 })
            .Select(_ => "\\" + s_names[random.Next(s_names.Length)]));

        void Expect(string what, NtStatus expected, NtStatus actual)
        {
            log.AppendLine($"{what}: {actual}");
            Assert.True(expected == actual, $"{what}: expected {expected}, was {actual}, after\n{log}");
        }
    }

    private static uint AttributesOf(WindowsModel.Node node) => node switch
    {
        { IsDirectory: true } => 0x10,
        { IsReadOnly: true } => 1,
        _ => 0x80,
    };

    private static void Compare(WindowsModel.Node directory)
    {
        Entry[] found = [];
        string path = directory.Path.Length == 0 ? "\\" : directory.Path;
        Assert.Equal(NtStatus.Success, Use(path, Read, Disposition.Open, h => Find(h, "*", out found), DirectoryFile));
        Assert.Equal(directory.Children.Values.Select(c => (c.Name, AttributesOf(c), (long)c.Data.Length)).OrderBy(c =>
            c.Name, StringComparer.Ordinal),
            found.Select(f => (f.Name, f.Attributes, f.Length)).OrderBy(c => c.Name, StringComparer.Ordinal));
        foreach (WindowsModel.Node child in directory.Children.Values)
        {
            Assert.True(child.Written is null || child.Written == found.Single(f => f.Name == child.Name).Written,
                child.Path);
            if (child.IsDirectory)
            {
                Compare(child);
                continue;
            }
            byte[] data = new byte[child.Data.Length + 1];
            int read = 0;
            Use(child.Path, Read, Disposition.Open, h => ReadFile(h, 0, data, out read));
            Assert.True(child.Data.AsSpan().SequenceEqual(data.AsSpan(0, read)), child.Path);
        }
    }
}
