using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Members;

/// <summary>This machine's keys that may sign a change: the administrator's, or for operators the replicas'.</summary>
internal sealed class SigningKeys : IDisposable
{
    private readonly ClusterDirectory _directory;
    private readonly ClusterConfig _members;
    private readonly bool _byOperators;
    private readonly KeySigner[] _opened;
    private readonly KeySigner[] _entitled;

    /// <param name="given">Used instead of the files, if there are any.</param>
    public SigningKeys(ClusterDirectory directory, ClusterConfig members, MemberChange change, KeySigner[] given)
    {
        (_directory, _members, _byOperators) = (directory, members, change.ByOperators);
        IEnumerable<string> files =
            _byOperators ? members.Replicas.Select(r => directory.ReplicaKey(r.Id)) : [directory.AdministratorKey];
        _opened = given.Length > 0 ? [] : [.. files.Where(File.Exists).Select(KeyFiles.Open)];
        _entitled = given.Length > 0 ? given
            : Array.FindAll(_opened, key => change.SignersIn(members).Includes(key.PublicKey));
    }

    /// <summary>Whose an administrator's key was before it was handed over; null if it never was one.</summary>
    public static string? FormerName(ClusterConfig members, ReadOnlyMemory<byte> key) =>
        members.Changes.Select(c => c.Administrators).Prepend(members.Founding.Administrators)
            .SelectMany(set => set.Keys).LastOrDefault(a => a.PublicKey.Span.SequenceEqual(key.Span))?.Name;

    /// <summary>Why the administrator's key of a machine cannot sign, and what to do.</summary>
    /// <param name="key">Null if there is none.</param>
    public static string Problem(ClusterDirectory directory, ClusterConfig members, byte[]? key) =>
        key switch
        {
            null => $"there is no administrator's key here ({directory.AdministratorKey})",
            _ when FormerName(members, key) is { } name =>
                $"{directory.AdministratorKey} is a retired key of {UserText.Of(name)}, and signs nothing any more",
            _ => $"{directory.AdministratorKey} is not the key of an administrator of this cluster",
        }
        + $". Run the command where the key of {ChangeText.AnyOf(members, members.Administrators.Keys)} is (bfs "
        + "administrator list). If the keys are lost, see: bfs administrator set --help";

    /// <exception cref="CommandException">There is none.</exception>
    public void Require()
    {
        if (_entitled.Length == 0)
        {
            throw new CommandException(_byOperators
                ? $"{_directory.Keys} has no key of a present replica: operators sign on their replicas' machines"
                : Problem(_directory, _members, _opened.FirstOrDefault()?.PublicKey));
        }
    }

    /// <summary>Adds as many signatures as there are keys that have not signed, and no more than are needed.</summary>
    /// <param name="before">The members before this change, for which a key may have been retired.</param>
    public MemberChange Sign(ClusterConfig before, MemberChange change) =>
        Unused(before, change).Aggregate(change, (signed, key) => signed.SignedBy(before, key));

    public int MissingAfter(ClusterConfig before, MemberChange change) =>
        change.SignersIn(before).Missing(change) - Unused(before, change).Count();

    public void Dispose() => Array.ForEach(_opened, key => key.Dispose());

    private IEnumerable<KeySigner> Unused(ClusterConfig before, MemberChange change)
    {
        Signers signers = change.SignersIn(before);
        return _entitled.Where(key => signers.Includes(key.PublicKey)
                && !signers.WhoSigned(change).Any(a => a.PublicKey.Span.SequenceEqual(key.PublicKey)))
            .Take(signers.Missing(change));
    }
}
