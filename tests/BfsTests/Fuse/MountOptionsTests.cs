using BfsClient.Mount.Vfs;

namespace BfsTests.Fuse;

public class MountOptionsTests
{
    [Fact]
    public void An_empty_string_gives_the_defaults()
    {
        Assert.True(MountOptions.TryParse("", out MountOptions options, out string error), error);
        Assert.Equal(new MountOptions(), options);
        Assert.Equal(1000, options.AttributeMillis);
        Assert.Equal(0, options.SoftTimeoutMillis);
    }

    [Fact]
    public void Words_and_values_are_parsed()
    {
        Assert.True(MountOptions.TryParse(
            "allow_other,ro,suid,dev,noexec,attr_timeout=0.5,entry_timeout=3,readahead=256,fsname=mine,soft,timeo=50",
            out MountOptions options, out string error), error);
        Assert.True(options is
        {
            AllowOther: true, ReadOnly: true, AllowSetId: true, AllowDevices: true,
            NoExecute: true
        });
        Assert.Equal((500, 3000, 256, "mine", 5000),
            (options.AttributeMillis, options.EntryMillis, options.ReadaheadKib, options.Source,
            options.SoftTimeoutMillis));
    }

    [Theory]
    [InlineData("", true)]
    [InlineData("xattr", true)]
    [InlineData("noxattr", false)]
    [InlineData("noxattr,xattr", true)]
    public void Extended_attributes_are_on_unless_turned_off(string text, bool areOn)
    {
        Assert.True(MountOptions.TryParse(text, out MountOptions options, out _));
        Assert.Equal(areOn, options.ExtendedAttributes);
    }

    [Fact]
    public void Strict_caches_nothing()
    {
        Assert.True(MountOptions.TryParse("strict,attr_timeout=5", out MountOptions options, out _));
        Assert.Equal((true, 0, 0), (options.Strict, options.AttributeMillis, options.EntryMillis));
    }

    [Theory]
    [InlineData("soft", 60_000)]
    [InlineData("soft,timeo=7", 700)]
    [InlineData("timeo=7", 0)]
    [InlineData("soft,hard", 0)]
    [InlineData("hard,soft", 60_000)]
    public void The_last_of_soft_and_hard_decides_the_timeout(string text, int millis)
    {
        Assert.True(MountOptions.TryParse(text, out MountOptions options, out _));
        Assert.Equal(millis, options.SoftTimeoutMillis);
    }

    [Theory]
    [InlineData("defaults,_netdev,nofail,noatime,x-systemd.automount,x-gvfs-hide")]
    [InlineData("rw,relatime,lazytime,silent")]
    [InlineData(" ro , rw ,,")]
    public void Words_of_fstab_are_accepted(string text) =>
        Assert.True(MountOptions.TryParse(text, out _, out string error), error);

    [Theory]
    [InlineData("ro,suid,dev,noexec,rw,nosuid,nodev,exec", "")]
    [InlineData("rw,nosuid,nodev,exec,ro,suid,dev,noexec", "ro,suid,dev,noexec")]
    [InlineData("inlinecrypt", "")]
    public void Later_words_win(string text, string sameAs)
    {
        Assert.True(MountOptions.TryParse(text, out MountOptions options, out _));
        Assert.True(MountOptions.TryParse(sameAs, out MountOptions expected, out _));
        Assert.Equal(expected, options);
    }

    [Theory]
    [InlineData("frobnicate", "'frobnicate': unknown")]
    [InlineData("strictatime", "'strictatime': reading changes no access times")]
    [InlineData("dax", "'dax': there is no storage")]
    [InlineData("strict=1", "takes no value")]
    [InlineData("timeo", "tenths of a second")]
    [InlineData("timeo=0", "tenths of a second")]
    [InlineData("timeo=-1", "tenths of a second")]
    [InlineData("attr_timeout=x", "seconds")]
    [InlineData("attr_timeout=-1", "seconds")]
    [InlineData("attr_timeout=99999999999999999999999999999999", "seconds")]
    [InlineData("readahead=99999999", "KiB")]
    [InlineData("fsname=", "name is missing")]
    [InlineData("snapshot", "a snapshot's name")]
    [InlineData("snapshot=../a", "a snapshot's name")]
    public void An_invalid_option_is_explained(string text, string expected)
    {
        Assert.False(MountOptions.TryParse(text, out _, out string error));
        Assert.Contains(expected, error, StringComparison.Ordinal);
    }
}
