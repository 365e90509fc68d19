namespace BfsSim.Mounts.Kernel;

/// <summary>A process with one thread, as the kernel sees it.</summary>
internal sealed class KernelThread(uint pid)
{
    public uint Pid => pid;

    /// <summary>A signal is pending: each request is interrupted until the system call returns.</summary>
    public bool HasSignal { get; private set; }

    public bool IsKilled { get; private set; }

    /// <summary>Whether its handler has SA_RESTART.</summary>
    public bool RestartsCalls { get; init; }

    /// <summary>Set while it waits for a reply.</summary>
    public Action? Signalled { get; set; }

    /// <summary>The inodes that its system call has references to.</summary>
    public List<Inode> Pinned { get; } = [];

    public void Signal(bool kills)
    {
        (HasSignal, IsKilled) = (true, IsKilled || kills);
        Signalled?.Invoke();
    }

    /// <summary>On the way back to the program its handler runs.</summary>
    public void HandleSignal() => HasSignal = IsKilled;

    /// <summary>It has taken the fatal signal, and is about to close its files.</summary>
    public void BeginExit() => HasSignal = IsKilled = false;
}
