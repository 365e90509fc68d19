namespace BfsSim.Mutants;

/// <summary>Protections in the commands, the monitor and the transport, which the soak watches.</summary>
internal static class HostMutants
{
    public static IEnumerable<Mutant> All { get; } =
    [
        new("name-unresolved", "a replica whose name does not resolve is unreachable, nothing more",
            "operating.md", "BfsCore/Net/ReplicaEndPoints.cs", "if (found.Length == 0)",
            "if (found.Length < config.N)")
        {
            SoakFaults = "kill,names",
        },
        new("recovery-unchecked", "a recovery checks the configuration, and sets aside only a state that is to blame",
            "operating.md", "BfsCore/Supervisor/RecoveryMonitor.cs", "present = await _check.RunAsync()",
            "present = await Task.FromResult(_config)")
        {
            SoakFaults = "recover,config",
            Also = ("BfsCore/Supervisor/RecoveryRun.cs",
                "(_failure?.Cause == ControlLine.DamagedState || check.StateWasAltered) && ++blamed == Attempts - 1",
                "++blamed == Attempts - 1 && new StateArchive(directory, id).SetAside() is null"),
        },
        new("former-key", "a packet under a former key, or of another incarnation, shuts nobody out",
            "transport.md, Between machines", "BfsCore/Net/Channels/Channel.cs", """
            if (key < _usedKey) { _formerWindows.Add(number); return Opened.UnderFormerKey; } if (key > _usedKey) {
            (_usedKey, _formerWindows, _windows) = (key, _windows, _windows.ForNextKey(number)); }
            """, "if (!_windows.IsNew(number)) { return Opened.Refused; }")
        {
            SoakFaults = "intruder",
            Also = ("BfsCore/Net/Channels/ReplayWindows.cs",
                "Find(number.Incarnation)?.IsNew(number.Value) ?? true",
                "Find(number.Incarnation) is not { } one || (one == _incarnations[^1] && one.IsNew(number.Value))"),
        },
    ];
}
