using System.ComponentModel;
using System.Runtime.InteropServices;

namespace BfsTests.Mounted.Differential;

/// <summary>Who a thread of root's is to file systems for a moment. Users 0 to 3; 2 and 3 are in group 1 too.</summary>
/// <param name="Capabilities">Bits: 1 chown, 2 dac_override, 4 dac_read_search, 8 fowner, 16 fsetid.</param>
internal readonly partial record struct ThreadIdentity(int User, uint Capabilities)
{
    private const uint AllCapabilities = 31;

    public static ThreadIdentity Root => new(User: 0, AllCapabilities);

    /// <summary>_LINUX_CAPABILITY_VERSION_3, of the calling thread.</summary>
    private static uint[] Header => [0x20080522, 0];

    /// <summary>The C library's setgroups is for all threads.</summary>
    private static nint SetGroupsCall => RuntimeInformation.ProcessArchitecture == Architecture.X64 ? 116 : 159;

    /// <param name="isLimited">Only users 1 to 3, and without capabilities.</param>
    public static ThreadIdentity Choose(Random random, bool isLimited)
    {
        if (isLimited)
        {
            return new(random.Next(1, 4), Capabilities: 0);
        }
        int user = random.Next(4);
        if (user == 0)
        {
            return Root;
        }
        return new(user, random.Next(2) == 0 ? 0 : (uint)random.Next(16));
    }

    /// <returns>What the call returns, or its error in words.</returns>
    public (bool IsDone, string Text) Do(Func<string> call)
    {
        // Effective, permitted and inheritable ones, twice.
        uint[] own = new uint[6], groups = new uint[1024];
        int groupCount = GetGroups(groups.Length, groups);
        Require(GetCapabilities(Header, own));
        try
        {
            Require(SystemCall(SetGroupsCall, User >= 2 ? 1 : 0, [1]));
            _ = SetGroup(User);
            _ = SetUser(User);
            Require(SetCapabilities(Header, [Capabilities, own[1], own[2], 0, own[4], own[5]]));
            return (true, call());
        }
        catch (Win32Exception failure)
        {
            return (false, failure.Message);
        }
        finally
        {
            _ = SetUser(0);
            _ = SetGroup(0);
            Require(SetCapabilities(Header, own));
            Require(SystemCall(SetGroupsCall, groupCount, groups));
        }
    }

    private static void Require(nint result) => Assert.Equal(0, result);

    [LibraryImport("libc", EntryPoint = "setfsuid")]
    private static partial int SetUser(int user);

    [LibraryImport("libc", EntryPoint = "setfsgid")]
    private static partial int SetGroup(int group);

    [LibraryImport("libc", EntryPoint = "getgroups")]
    private static partial int GetGroups(int most, [Out] uint[] groups);

    [LibraryImport("libc", EntryPoint = "syscall")]
    private static partial nint SystemCall(nint number, nint count, uint[] groups);

    [LibraryImport("libc", EntryPoint = "capget")]
    private static partial int GetCapabilities(uint[] header, [Out] uint[] capabilities);

    [LibraryImport("libc", EntryPoint = "capset")]
    private static partial int SetCapabilities(uint[] header, uint[] capabilities);
}
