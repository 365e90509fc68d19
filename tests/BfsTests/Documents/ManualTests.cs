using System.Text.RegularExpressions;

namespace BfsTests.Documents;

/// <summary>The manual reaches its users, and its recipes work.</summary>
public sealed partial class ManualTests
{
    [Fact]
    public void The_packages_have_the_pages_that_the_guides_link_to()
    {
        using var temp = new TempDirectory();

        // Prints each link to a missing file, and each link that was dropped although its page is for users.
        Assert.Equal("", Shell.Run(temp.Path, $$"""
            BFS_ROOT='{{Repository.Root}}'; . "$BFS_ROOT/scripts/package-linux.sh"; add_docs .
            links() { grep -oP '\]\(\K[\w./-]+\.md' "$1" || true; }
            for page in CHANGELOG.md docs/*/*.md; do
              for link in $(links $page); do [ -f $(dirname $page)/$link ] || echo $page $link; done
              diff <(links "$BFS_ROOT/$page" | grep -vE 'internals/|library|performance|comparison') <(links $page)
            done
            """));
    }

    [Fact]
    public void The_packages_have_the_script_that_decrypts_an_archive()
    {
        using var temp = new TempDirectory();

        Assert.Equal("644\n", Shell.Run(temp.Path, $$"""
            BFS_ROOT='{{Repository.Root}}'; . "$BFS_ROOT/scripts/package-linux.sh"; add_docs .
            cmp "$BFS_ROOT/scripts/decrypt-archive.py" docs/decrypt-archive.py; stat -c %a docs/decrypt-archive.py
            """));
    }

    /// <summary>A copy that read the holes would not end.</summary>
    [Fact]
    public void The_recipe_for_a_move_skips_the_holes_and_keeps_the_reserve()
    {
        using var temp = new TempDirectory();
        string recipe = Recipe().Match(Read("docs/reference/configuration.md")).Value;

        Assert.Equal("far\n1 1\nadministrator.key\nreplica-2.key\n", Shell.Run(temp.Path, $$"""
            mkdir -p old/.bfs/{keys,members,replica-2} new; root=$PWD; cd old/.bfs; HOME=$root/old
            touch cluster.json keys/{administrator,replica-2}.key replica-2/votes.0
            printf far | dd of=replica-2/state.image bs=1 seek=2T status=none
            fallocate -l 1M replica-2/state.journal
            ssh() { (cd $root/new && sh -c "$2"); }
            ulimit -t 60
            {{recipe}}
            cd $root/new/.bfs/replica-2; tail -c 3 state.image; echo
            echo $(($(stat -c %b state.image) < 2048)) $(($(stat -c %b state.journal) >= 2048)); ls ../keys
            """));
    }

    private static string Read(string file) => File.ReadAllText(Path.Combine(Repository.Root, file));

    [GeneratedRegex(@"    cd ~/\.bfs\n(    .*\n)+")]
    private static partial Regex Recipe();
}
