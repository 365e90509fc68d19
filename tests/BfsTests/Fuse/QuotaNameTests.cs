using System.Text;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>"bfs quota list" turns handles into paths, for any user and any handle.</summary>
public sealed class QuotaNameTests
{
    [Theory]
    [InlineData("755", "755", true)]
    [InlineData("711", "755", true)]
    [InlineData("700", "755", false)]
    [InlineData("744", "755", false)]
    [InlineData("755", "711", false)]
    public void A_name_is_given_only_to_a_user_that_could_list_it(string topMode, string parentMode, bool isGiven)
    {
        using var fixture = new LoopMount();
        FileHandle at = FileHandle.Root;
        foreach (string mode in (string[])[topMode, parentMode, "755"])
        {
            at = fixture.Wait(fixture.Files.MkdirAsync(LoopMount.Root, at, "secret"u8,
                Convert.ToUInt32(mode, 8))).Value.Handle;
        }
        Assert.Equal("secret", NameFor(LoopMount.Root));
        Assert.Equal(isGiven ? "secret" : "", NameFor(new Caller(1000, 1000)));

        string NameFor(Caller caller) =>
            Encoding.UTF8.GetString(fixture.Wait(fixture.Files.FindNameAsync(caller, at)).Value.Name.Span);
    }
}
