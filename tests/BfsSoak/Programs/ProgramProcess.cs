using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using BfsSoak.Checking;
using BfsSoak.Machines;

namespace BfsSoak.Programs;

/// <summary>The process of a <see cref="RandomProgram"/>, seen from the run.</summary>
internal sealed class ProgramProcess
{
    private const int ShownLines = 20;

    private readonly Process _process;
    private readonly ConcurrentQueue<string> _said = new();
    private readonly Lock _lock = new();
    private volatile int _ordered;
    private volatile int _complied;
    private volatile bool _ending;

    public ProgramProcess(Run run, string actor, string mountPoint)
    {
        Actor = actor;
        _process = Command.Start(run.CommandLine("program", actor, mountPoint), line =>
        {
            if (int.TryParse(line, CultureInfo.InvariantCulture, out int order))
            {
                _complied = order;
            }
            else
            {
                _said.Enqueue(line);
                run.History.Add("soak", Step.Note, actor, line);
            }
        });
        _process.Exited += (_, _) =>
        {
            if (!_ending)
            {
                run.Fail($"program {actor} has ended with code {_process.ExitCode}:\n"
                    + string.Join('\n', _said.TakeLast(ShownLines)));
            }
        };
        _process.EnableRaisingEvents = true;
    }

    public string Actor { get; }

    /// <summary>It has done what its last order says, or holds a lock if that was the order.</summary>
    public bool HasComplied => _complied == _ordered;

    public void Tell(Order order)
    {
        _ordered = order.Number;
        Tell($"{order}");
    }

    public void Tell(string line)
    {
        lock (_lock)
        {
            try
            {
                _process.StandardInput.WriteLine(line);
            }
            catch (IOException)
            {
                // It has ended, which is reported if it was not killed with its mount.
            }
        }
    }

    public void Kill()
    {
        _ending = true;
        _process.Kill();
    }

    public void End()
    {
        Kill();
        _process.WaitForExit();
    }
}
