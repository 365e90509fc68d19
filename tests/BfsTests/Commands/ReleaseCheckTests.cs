namespace BfsTests.Commands;

/// <summary>scripts/release-check.sh, with scripts of the test's own as its stage "cases".</summary>
public sealed class ReleaseCheckTests : IDisposable
{
    private readonly TempDirectory _directory = new();

    public ReleaseCheckTests()
    {
        Directory.CreateDirectory(_directory.File("my cases/kind"));
        AddCase("good", "true");
        AddCase("bad", $"test -e '{_directory.File("fixed")}'");
    }

    private string[] Runs => File.ReadAllLines(_directory.File("runs"));

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void A_second_run_repeats_only_what_has_failed()
    {
        Assert.Matches(@"(?s)\| cases +\| +2 \| +1 \| +0 \| +1 \| +0 \|.*failed: cases/kind/bad.*exit 1",
            Check("cases"));
        File.WriteAllText(_directory.File("fixed"), "");
        Assert.Matches(@"(?s)\| cases +\| +2 \| +2 \| +0 \| +0 \| +0 \|.*exit 0", Check("cases"));
        Assert.Equal(["bad", "good", "bad"], Runs);
        Check("--again cases/kind/good");
        Assert.Equal(["bad", "good", "bad", "good"], Runs);
    }

    [Fact]
    public void A_step_that_has_not_run_does_not_count_as_passed()
    {
        Assert.Contains("exit 0", Check("'cases/*/g*'"), StringComparison.Ordinal);
        Assert.Matches(@"(?s)\| cases +\| +2 \| +1 \| +0 \| +0 \| +1 \|.*exit 1", Check("--table cases"));
        Assert.Equal(["good"], Runs);
    }

    [Fact]
    public void A_step_that_passed_on_another_product_is_repeated_once()
    {
        Directory.CreateDirectory(_directory.File("results"));
        File.WriteAllText(_directory.File("results/results.tsv"),
            "cases/kind/bad\tpassed\t1\t00000000\ncases/kind/good\tpassed\t1\t00000000\n");
        Assert.Matches(@"(?s)\| cases +\| +2 \| +0 \| +2 \| +0 \| +0 \|.*exit 1", Check("--table cases"));
        Check("cases/kind/good");
        Assert.Matches(@"(?s)\| cases +\| +2 \| +1 \| +1 \| +0 \| +0 \|.*exit 0", Check("cases/kind/good"));
        Assert.Equal(["good"], Runs);
    }

    [Theory]
    [InlineData("BfsCore/Replica.cs", "outdated", "passed")]
    [InlineData("models/chain.pml", "passed", "outdated")]
    [InlineData("scripts/check-models.sh", "passed", "outdated")]
    [InlineData("README.md", "passed", "passed")]
    public void A_change_outdates_only_the_steps_that_run_the_changed_code(string file, string seeds, string model)
    {
        string steps = Shell.Run(_directory.Path, $"""
            git init -q project && cd project && mkdir -p BfsCore models artifacts/release-check
            cp -r '{Repository.Root}'/scripts '{Repository.Root}'/packaging .
            touch BfsCore/Replica.cs models/chain.pml README.md
            git add . && git -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false commit -q -m first
            commit=$(git rev-parse --short=8 HEAD)
            printf '%s\tpassed\t1\t%s\n' combined/1 $commit models/chain $commit \
                > artifacts/release-check/results.tsv
            echo changed > {file}
            scripts/release-check.sh --list combined/1 models
            """);
        Assert.Matches($"^{model} +models/chain .*\n{seeds} +combined/1 ", steps);
    }

    [Theory]
    [InlineData("cases sok", "there is no stage 'sok'")]
    [InlineData("cases cases/kind/god", "there is no step 'cases/kind/god'")]
    [InlineData("cases --suites nowhere", "--suites needs a directory")]
    public void A_mistake_is_refused_before_any_step_runs(string arguments, string message)
    {
        Assert.Matches($"(?s){message}.*exit 2", Check(arguments));
        Assert.False(File.Exists(_directory.File("runs")));
    }

    [Fact]
    public void Without_a_name_only_the_gate_runs() => Assert.Equal(
        ["readme", "promises", "cases", "conformance", "packages", "seeds", "soak"],
        Check("--list").Split('\n').Where(line => line.StartsWith("not-run", StringComparison.Ordinal))
            .Select(line => line["not-run".Length..].TrimStart().Split('/')[0]).Distinct());

    [Fact]
    public void Each_file_of_figures_has_a_step()
    {
        string figures = Path.Combine(Repository.Root, "docs/figures"), steps = Check("--list figures");
        Assert.All(Directory.GetFiles(figures, "*.json", SearchOption.AllDirectories), file => Assert.Contains(
            $"--json docs/figures/{Path.GetRelativePath(figures, file)}\n", steps, StringComparison.Ordinal));
    }

    private void AddCase(string name, string command) => File.WriteAllText(_directory.File($"my cases/kind/{name}.sh"),
        $"#!/bin/sh\necho {name} >> '{_directory.File("runs")}'\n{command}\n");

    private string Check(string arguments) => Shell.Run(_directory.Path,
        $"code=0; '{Repository.Root}/scripts/release-check.sh' --results results --cases 'my cases' {arguments} 2>&1 "
        + "|| code=$?; echo exit $code");
}
