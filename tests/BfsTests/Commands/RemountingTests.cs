using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Vfs;

namespace BfsTests.Commands;

/// <summary>What "mount -o remount" makes of the words that mount(8) has put together.</summary>
public class RemountingTests
{
    private const string OfTable = "remount,user_id=0,group_id=0,default_permissions,allow_other,max_read=1048576";
    private const string MountedWith = "xattr,allow_other,soft,timeo=50,strict,attr_timeout=5";

    [Theory]
    [InlineData("ro,relatime," + OfTable, "ro,suid,dev")]
    [InlineData("rw,nosuid,nodev,noexec,noatime," + OfTable, "noexec")]
    [InlineData("rw,nodev,xattr," + OfTable, "suid")]
    [InlineData("_netdev," + MountedWith + ",remount,ro", "ro,dev")]
    [InlineData("remount", "dev")]
    public void A_remount_passes_the_kernel_its_own_options(string words, string result)
    {
        Assert.True(MountOptions.TryParse(MountedWith + "," + result, out MountOptions expected, out _));
        Assert.Equal(expected, Remounting.Change(MountedWith, "rw,nosuid,relatime", words));
    }

    [Theory]
    [InlineData("sync")]
    [InlineData("hard")]
    [InlineData("timeo=60")]
    [InlineData("readahead=4")]
    public void A_remount_cannot_change_the_relay_s_options(string word)
    {
        CommandException refused = Assert.Throws<CommandException>(() =>
            Remounting.Change(MountedWith, "rw", $"rw,{OfTable},{word}"));
        Assert.StartsWith($"mount option '{word}': cannot change while", refused.Message, StringComparison.Ordinal);
        Assert.Throws<CommandException>(() => Remounting.Change("", "rw", "remount,noxattr"));
        Assert.Contains("unknown", Assert.Throws<CommandException>(() =>
            Remounting.Change("", "rw", "remount,frobnicate")).Message, StringComparison.Ordinal);
    }
}
