using System.Collections.Concurrent;
using System.Security.Principal;
using DokanNet;

namespace BfsClient.Mount.Dokan;

/// <summary>
/// Decides which processes may use a Windows drive. All act as the same user on it, so by default only the mounting
/// user, administrators and the system may. The decision is cached briefly per process.
/// </summary>
[SupportedOSPlatform("windows")]
internal sealed class Requestors(SecurityIdentifier owner)
{
    private const long KeepMillis = 1_000;
    private const int MaxKept = 1_024;

    private readonly ConcurrentDictionary<int, (bool May, long Until)> _kept = new();

    public bool MayUse(DokanFileInfo info)
    {
        long now = Environment.TickCount64;
        if (_kept.TryGetValue(info.ProcessId, out (bool May, long Until) kept) && now < kept.Until)
        {
            return kept.May;
        }
        if (_kept.Count >= MaxKept)
        {
            _kept.Clear();
        }
        bool may = Ask(info);
        _kept[info.ProcessId] = (may, now + KeepMillis);
        return may;
    }

    private bool Ask(in DokanFileInfo info)
    {
        using Microsoft.Win32.SafeHandles.SafeAccessTokenHandle token = info.GetRequestorToken();
        if (token.IsInvalid)
        {
            return false;
        }
        using var identity = new WindowsIdentity(token.DangerousGetHandle());
        return identity.User == owner || identity.IsSystem
            || new WindowsPrincipal(identity).IsInRole(WindowsBuiltInRole.Administrator);
    }
}
