using BfsCore;
using BfsCore.Membership;
using BfsDrive.Chunks.Fragments;
using BfsReplica.Offline;
using BfsReplica.Succession;

namespace BfsReplica.Commands;

/// <summary>
/// The process that "--from" runs, because only this program knows the drive's format. Its argument is a
/// <see cref="SuccessionOrder"/>, and its output a <see cref="SuccessionResult"/> or, with status 1, the reason.
/// </summary>
internal static class SuccessionProgram
{
    public static int Run(string order)
    {
        List<string> listing = [];
        try
        {
            SuccessionResult result;
            using (var line = new ProgressLine())
            {
                result = Run(SuccessionOrder.Parse(order), listing, line.Progress);
            }
            Console.Out.Write(result.Serialize());
            return 0;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            Console.Out.Write(string.Join("\n  ", listing.Prepend(e.Message).Select(ReportText.Printable)));
            return 1;
        }
    }

    /// <param name="listing">Receives what was found in each directory, also if this fails afterwards.</param>
    /// <exception cref="IOException">No cluster can be founded on these directories.</exception>
    private static SuccessionResult Run(SuccessionOrder order, List<string> listing, Progress progress)
    {
        using var scratch = new ScratchSpace(order.Scratch);
        var options = new OfflineOptions(order.Directories[0], scratch)
        {
            Others = [.. order.Directories.Skip(1)],
            KeepsDigests = true,
        };
        // Holding the files open keeps a replica from starting meanwhile.
        ReplicaFiles?[] opened = [.. options.Directories.Select(ReplicaFiles.TryOpen)];
        try
        {
            RequireUsable(order, opened);
            using var survivors = new Survivors(options, progress);
            var choice = new StateChoice(survivors.All);
            listing.AddRange(SuccessionText.List(survivors.All, choice).Concat(survivors.Notes));
            if (choice.Refusal(order.AcceptsLoss) is { } refusal)
            {
                throw new OfflineException(refusal);
            }
            List<string> warnings = [.. choice.Chosen.Drive.Findings.Select(finding => finding.Text)];
            ClientInfo[]? clients = KeptClients.Of(choice, survivors.All, warnings);
            var conversion = new DriveConversion(order, choice.Chosen.State!, progress);
            ClusterConfig config = conversion.Run();
            if (conversion.LostBytes > 0)
            {
                warnings.Add($"{conversion.LostBytes} bytes of large files are lost, and give an I/O error");
            }
            IEnumerable<string> remarks =
                listing.Concat(SuccessionText.Describe(choice)).Concat(warnings.Select(text => $"warning: {text}"));
            return new SuccessionResult(config.Origin!, config.ServiceStateBytes, config.Data, clients,
                [.. remarks.Select(ReportText.Printable)]);
        }
        finally
        {
            Array.ForEach(opened, files => files?.Dispose());
        }
    }

    /// <summary>Finds mistakes before the pages are verified, which may take hours.</summary>
    private static void RequireUsable(SuccessionOrder order, ReplicaFiles?[] opened)
    {
        if (Array.FindIndex(opened, files => files is { IsInUse: true }) is >= 0 and var running)
        {
            throw new OfflineException($"the replica in {order.Directories[running]} runs, so its drive may change. "
                + "If the old cluster works, run \"bfs cluster seal\" first. Then stop it: bfs cluster stop");
        }
        int needed = order.Directories.Max(FragmentsNeededIn);
        if (order.Directories.Count(SavedFragments.AreIn) < needed && !order.AcceptsLoss)
        {
            throw new OfflineException($"this drive has coded data, which needs the directories of {needed} different "
                + "replicas. Name all that are left. With --force the new cluster gets the other files, and reading "
                + "coded data gives an I/O error");
        }
    }

    private static int FragmentsNeededIn(string directory)
    {
        using var store = new SavedFragments(directory);
        return Enumerable.Range(1, Limits.MaxReplicas)
            .LastOrDefault(dataFragments => store.ListsAny(FragmentLayout.IndexOf(dataFragments)));
    }
}
