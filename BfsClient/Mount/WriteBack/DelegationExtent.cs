using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>What this mount's delegation covers, provided that it has one: the whole drive, or some inodes.</summary>
internal sealed class DelegationExtent
{
    private readonly ICacheLease _lease;
    private readonly HeldInodes _held;

    // Of a partial delegation: the lease part that breaks on a recall, and a stamp from before the first grant or the
    // last return. A break after that stamp is a new recall.
    private uint? _recallPart;
    private long _recallStamp;

    /// <param name="nowMicros">A monotonic clock.</param>
    public DelegationExtent(ICacheLease lease, InodeTable inodes, Func<long> nowMicros)
    {
        (_lease, _held) = (lease, new HeldInodes(inodes));
        Wanted = new WantedInodes(inodes, _held, nowMicros);
    }

    public WantedInodes Wanted { get; }

    /// <summary>Keeps its value after the delegation has ended, until the next begins.</summary>
    public bool IsPartial => _recallPart is not null;

    /// <summary>Other mounts may be waiting for some of its inodes.</summary>
    public bool HasRecall => _recallPart is { } part && !_lease.Holds(part, _recallStamp);

    public bool Covers(FileHandle file) => !IsPartial || _held.Contains(file);

    /// <param name="stamp">The lease's stamp before the request.</param>
    public void Begin(DelegationGrant grant, long stamp) => (_recallPart, _recallStamp) = (grant.RecallPart, stamp);

    /// <param name="listed">The inodes of the request.</param>
    public void Extend(DelegationGrant grant, List<FileHandle> listed)
    {
        foreach (FileHandle file in listed.Where((_, i) => grant.Granted[i] != 0))
        {
            _held.Add(file);
        }
        Wanted.NoteReply(listed, grant.Granted);
    }

    /// <summary>A file was created in a directory that was held all the while, so it is held too.</summary>
    public void Inherit(FileHandle created)
    {
        if (IsPartial)
        {
            _held.Add(created);
        }
    }

    /// <summary>Applies the result of a Return.</summary>
    /// <param name="stamp">The lease's stamp before the request.</param>
    /// <returns>Whether the delegation continues at the replicas.</returns>
    public bool Release(WireReader body, long stamp)
    {
        bool continues = body.U8() != 0;
        while (body.Remaining > 0)
        {
            FileHandle file = body.Handle();
            _held.NoteRecalled(file);
            Wanted.NoteRecalled(file);
        }
        if (!continues)
        {
            _held.Clear();
        }
        _recallStamp = stamp;
        return continues;
    }
}
