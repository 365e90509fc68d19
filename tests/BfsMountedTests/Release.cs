namespace BfsTests.Mounted;

/// <summary>Earlier releases, built from the project's history and kept in the user's cache directory.</summary>
internal static class Release
{
    private const int BuildMillis = 20 * 60_000;

    /// <summary>The bfs.dll of a commit. The test is skipped if the history lacks it.</summary>
    public static string ProgramOf(string commit)
    {
        using var shell = new ClusterFixture();
        CommandResult found = shell.Run("git", "-C", Repository.Root, "rev-parse", "--verify", commit + "^{commit}");
        Assert.SkipWhen(found.ExitCode != 0, $"release {commit} is not in the history here: git fetch --unshallow");
        // The rename makes the directory appear whole or not at all, also if builds are interrupted or race.
        string directory = shell.RunWithin(BuildMillis, "bash", "-c", """
            set -euo pipefail
            cached=${XDG_CACHE_HOME:-$HOME/.cache}/bfs-releases/$1
            if [ ! -d "$cached" ]; then
              BFS_ROOT=$0; . "$0/scripts/common.sh"
              unpack_release $1 "$2"; cd "$2"
              run_sdk build scripts/run.slnf -c Release -v quiet -nodeReuse:false \
                -p:CompileAhead=false -p:GenerateDocumentationFile=false -p:DebugType=none -p:NuGetAudit=false >&2
              mkdir -p "${cached%/*}"; partial=$(mktemp -d "$cached.XXXXXX"); trap 'rm -rf "$partial"' EXIT
              cp -r --parents Bfs{Client,Replica}/bin "$partial"
              sync -f "$partial"; mv -T "$partial" "$cached" || [ -d "$cached" ]
            fi
            printf %s "$cached"
            """, Repository.Root, found.Output.Trim(), shell.PathOf("")).Succeeded().Output;
        return Path.Combine(directory, "BfsClient/bin/Release/net11.0/bfs.dll");
    }
}
