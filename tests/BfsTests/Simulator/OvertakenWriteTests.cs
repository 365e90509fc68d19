using BfsClient.Mount.Vfs;
using BfsSim;
using BfsSim.Mounts;
using BfsSim.Mounts.Checks;
using BfsSim.Mounts.Kernel;

namespace BfsTests.Simulator;

/// <summary>
/// A limit of docs/reference/semantics.md: an open and a read in the middle of a write can leave the old page in the
/// kernel's cache. The simulation's checks accept that, and nothing more.
/// </summary>
public sealed class OvertakenWriteTests
{
    private readonly Absences _here = new(), _elsewhere = new();
    private readonly FileHistory _file = new(1, Discipline.Unlocked, new Tally());
    private readonly FileWrite _write;

    public OvertakenWriteTests()
    {
        _write = _file.BeginWrite(OpeningOn(_here), record: 0, value: 7, under: null, nowMicros: 10);
        _write.EndedMicros = 20;
    }

    [Fact]
    public void Sendfile_misses_only_overtaken_writes_and_only_until_an_fstat() =>
        RaceWrites(async (kernel, writer, file) =>
        {
            if (await ReadAsync(kernel, writer, file, isSendfile: true) == 1)
            {
                return false;
            }
            Assert.True(file.WasWriteOvertaken);
            await kernel.Files.StatAsync(writer, file);
            Assert.Equal(1, await ReadAsync(kernel, writer, file, isSendfile: true));
            return true;
        });

    [Fact]
    public void A_read_call_sees_an_overtaken_write_that_is_still_buffered() =>
        RaceWrites(async (kernel, writer, file) =>
        {
            bool isStale = await ReadAsync(kernel, writer, file, isSendfile: true) != 1;
            Assert.Equal(1, await ReadAsync(kernel, writer, file, isSendfile: false));
            return isStale;
        });

    [Fact]
    public void An_ordinary_write_must_be_seen() => AssertStale(Sendfile(30));

    [Fact]
    public void A_read_call_must_see_an_overtaken_write()
    {
        _file.NoteOvertaken(_write);
        AssertStale(Sendfile(30) with { TrustsPages = false });
    }

    [Fact]
    public void Only_a_later_revalidation_on_the_writer_s_mount_ends_the_exception()
    {
        _file.NoteOvertaken(_write);
        _file.NoteRevalidated(_here, beganMicros: 15, nowMicros: 25);
        _file.NoteRevalidated(_elsewhere, beganMicros: 22, nowMicros: 25);
        _file.NoteRevalidated(_here, beganMicros: 28, nowMicros: 35);
        _file.CheckRead(Sendfile(30), record: 0, value: 0);
        AssertStale(Sendfile(40));
    }

    [Fact]
    public void Close_to_open_holds_for_an_overtaken_write()
    {
        _file.NoteOvertaken(_write);
        _file.EndSync(_write.By!, succeeded: true, nowMicros: 25);
        AssertStale(Sendfile(40) with { By = OpeningOn(_here) with { BeganMicros = 30 } });
    }

    private static async Task<int> ReadAsync(KernelModel kernel, KernelThread thread, KernelFile file,
        bool isSendfile) => (await kernel.Files.ReadAsync(thread, file, 0, 1, isSendfile: isSendfile)).Value[0];

    /// <summary>Overwrites a 0 with a 1 beside an open and a read, until the old page has stayed three times.</summary>
    /// <param name="check">Runs after each write, and returns whether the old page had stayed.</param>
    private static void RaceWrites(Func<KernelModel, KernelThread, KernelFile, Task<bool>> check)
    {
        SimRandom random = new(1);
        using MountCluster cluster = new(MountScenario.DrawCluster(random, 1), 64 << 20, [new MountOptions()],
            stallsPerMille: 300, new EventQueue(), random);
        int missed = 0;
        cluster.Run(async () =>
        {
            KernelModel kernel = cluster.Mounts[0].Kernel;
            (KernelThread writer, KernelThread reader) = (kernel.NewThread(1), kernel.NewThread(2));
            KernelFile file = (await kernel.Paths.OpenAsync(writer, "f", OpenFlags.ReadWrite | OpenFlags.Create)).Value;
            await kernel.Files.WriteAsync(writer, file, 0, [0]);
            async Task OpenAndReadAsync()
            {
                KernelFile same = (await kernel.Paths.OpenAsync(reader, "f", OpenFlags.ReadOnly)).Value;
                await ReadAsync(kernel, reader, same, isSendfile: true);
                await kernel.Files.CloseAsync(reader, same);
            }
            for (int i = 1; i < 5000 && missed < 3; i++)
            {
                // After a change the next open drops the pages. The writer unlocks only a page that is cached.
                await kernel.Files.WriteAsync(writer, file, 0, new byte[Page.Bytes]);
                await kernel.Files.StatAsync(writer, file);
                await ReadAsync(kernel, writer, file, isSendfile: true);
                Task racing = OpenAndReadAsync();
                await kernel.Files.WriteAsync(writer, file, 0, [1]);
                while (!racing.IsCompleted)
                {
                    await kernel.Scheduler.SleepAsync(1000);
                }
                if (await check(kernel, writer, file))
                {
                    missed++;
                }
            }
        });
        Assert.Equal(3, missed);
    }

    private Opening OpeningOn(Absences mount) => new("a program", mount, _file, BeganMicros: 0);

    private FileRead Sendfile(long micros) => new(OpeningOn(_here), Under: null, micros, "sendfile", TrustsPages: true);

    private void AssertStale(FileRead read) => Assert.Contains("shows stale data",
        Assert.Throws<SimulationException>(() => _file.CheckRead(read, record: 0, value: 0)).Message,
        StringComparison.Ordinal);
}
