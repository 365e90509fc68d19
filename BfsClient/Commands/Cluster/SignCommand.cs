using System.CommandLine;
using BfsClient.Commands.Encrypting;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Snapshots;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Cluster;

/// <summary>bfs sign: agrees to a change that needs several signatures.</summary>
internal static class SignCommand
{
    public static Command Create()
    {
        Argument<string[]> words = new("PROPOSAL")
        {
            Description = "The text that starts with bfs-proposal- (default: standard input)",
            Arity = ArgumentArity.ZeroOrMore,
        };
        Option<bool> yes = new("--yes", "-y") { Description = "Sign without asking; needed for a file or pipe" };
        GuardOptions guard = new();
        Command command = new Command("sign", "Show what a proposed change would do, and sign it with this machine's "
            + "key. With enough signatures it takes effect; otherwise you get the text for the next signer.")
        {
            words, yes, guard, Cli.ClusterOption(),
        }.WithExamples("""
            bfs sign bfs-proposal-... --dry-run
            bfs sign bfs-proposal-...
            bfs sign --yes < mail.txt
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            string[] given = parsed.GetValue(words) ?? [];
            MemberChange[] proposal = Proposal.Parse(PastedText.Read(given));
            var changes = new MemberChanges(directory, guard.In(parsed))
            {
                Effects = change => SignedEffects.Before(directory, change),
            };
            RevokedGrants? grants = !OperatingSystem.IsLinux() ? null
                : RevokedGrants.Guard(directory, changes.Members, proposal[^1], guard.In(parsed));
            bool IsAgreed() => parsed.GetValue(yes) || Agrees(given is [] or ["-"]);
            foreach (MemberChange made in changes.Sign(proposal, IsAgreed))
            {
                changes.Report(made);
                SignedEffects.CheckAfter(directory, made);
                if (made is { Kind: ChangeKind.Member, Revokes: true } && OperatingSystem.IsLinux())
                {
                    grants?.Finish();
                }
                if (made is { Kind: ChangeKind.Member, Revokes: false })
                {
                    Output.Say("If the proposal was made without --public-key, its author has the key instead: "
                        + "\"bfs client list\" there gives the key file its name");
                }
            }
        });
        return command;
    }

    /// <summary>A script has decided already; a person has only just read what the change does.</summary>
    /// <param name="wasInput">Standard input had the proposal: a person may be there, but cannot answer.</param>
    private static bool Agrees(bool wasInput)
    {
        if (Console.IsInputRedirected)
        {
            if (wasInput)
            {
                throw new CommandException("nothing was signed. If you agree, run it again with --yes");
            }
            return true;
        }
        Console.Error.Write("Sign it? [y/N] ");
        return Console.ReadLine()?.Trim().ToUpperInvariant() is "Y" or "YES";
    }
}
