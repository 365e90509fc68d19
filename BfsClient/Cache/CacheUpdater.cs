using System.Runtime.CompilerServices;
using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Changes of this mount: on their way to the replicas, and what they do to what is known.
internal sealed partial class KnownDrive
{
    /// <summary>Told of each change and each write, before their callers are.</summary>
    public Action? Changed { get; set; }

    /// <summary>
    /// Has a change made. When it is done, its result says what came of it: at once where that is known before the
    /// replicas know of the change.
    /// </summary>
    public ValueTask<Errno> ChangeAsync(Mutation change, CallToken? call)
    {
        ValueTask<Errno> made = TryForesee(change, out ForeseenChange foreseen) ? AcknowledgeAsync(change, foreseen)
            : MayTakeTurn(change.Op) ? ChangeInTurnAsync(change, call)
            : ChangeUnforeseenAsync(change, call);
        _quotas?.Refresh();
        return made;
    }

    /// <summary>
    /// A program has written to a file, and the replicas will hear of it: after what was written before to the same
    /// place. What is known of the file's content has it from now on.
    /// </summary>
    /// <param name="appends">It goes to the end, wherever that is then.</param>
    /// <param name="mostBytesOfFile">A file that grows longer is not kept.</param>
    public void Write(CachedInode file, ulong offset, ReadOnlySpan<byte> data, bool appends, int mostBytesOfFile)
    {
        file.Touch(++_changes);
        file.HasPendingWrites |= data.Length > 0;
        Changed?.Invoke();
        if (file.Data is not { } content)
        {
            return;
        }
        if (file.ReshapesInFlight > 0 || !file.IsValid(content.Stamp))
        {
            _contents.Invalidate(file);
            return;
        }
        content.HasAppended |= appends;
        _contents.Write(content, appends ? (ulong)content.Length : offset, data, mostBytesOfFile);
    }

    /// <summary>All that was written to a file is at the replicas, or about to be, and has its results.</summary>
    public void EndWriting(CachedInode file)
    {
        file.HasPendingWrites = false;
        if (file is { Data: { } content, MutationsInFlight: 0 })
        {
            content.HasAppended = false;
            if ((ulong)content.Length != file.Last.SizeBytes)
            {
                // Others have written to it too.
                _contents.Invalidate(file);
            }
        }
    }

    /// <summary>What a file holds will be asked for.</summary>
    public void ForgetContent(CachedInode file) => _contents.Invalidate(file);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Errno> ChangeUnforeseenAsync(Mutation change, CallToken? call)
    {
        UnderWay underWay = Begin(change);
        _unforeseen++;
        if (!IsDrained)
        {
            await _delegation!.Queue.FlushAsync();
        }
        (Errno status, bool isPromised) = await SendAsync(change, call);
        if (status != Errno.Ok && HasDelegation && change.Op == FileOp.WriteParts)
        {
            await SeePartsAsync(change);
        }
        _unforeseen--;
        if (_delegation?.NoteUnpredicted(change.Op, status) is { } mostBlocks)
        {
            TakeUnforeseen(change, mostBlocks);
        }
        End(underWay, change, status, isPromised);
        _delegation?.Use();
        if (change.Op == FileOp.SetQuota)
        {
            // What is older than the limit is counted while nobody has it.
            _delegation?.Return();
        }
        return status;
    }

    private async ValueTask<(Errno Status, bool IsPromised)> SendAsync(Mutation change, CallToken? call)
    {
        OpBuffer buffer = Rent();
        InvokeResult result =
            await _replicas.InvokeAsync(change.Encode(buffer), readOnly: false, buffer.Body, call);
        WireReader body = buffer.Result(result);
        change.Result = result.Status == Errno.Ok ? MutationResult.Read(change.Op, ref body) : default;
        Errno status = result.Status == Errno.Ok && !body.Ok ? Errno.EIO : result.Status;
        Return(buffer);
        return (status, result.IsLeased);
    }

    /// <summary>
    /// Parts of a write may have been made before one was refused. When, only the file tells; and changes that are
    /// answered here have to come later.
    /// </summary>
    private async ValueTask SeePartsAsync(Mutation change)
    {
        OpBuffer buffer = Rent();
        WireWriter writer = buffer.Begin(FileOp.GetAttr, change.Credentials, change.File);
        InvokeResult result =
            await _replicas.InvokeAsync(buffer.Written(writer).Operation, readOnly: true, buffer.Body);
        _delegation!.NoteTime(result.Status == Errno.Ok ? buffer.Result(result).Attributes().CtimeNanos : 0);
        Return(buffer);
    }

    /// <summary>A change that is under way.</summary>
    /// <param name="First">The file that it names first, or the directory.</param>
    /// <param name="Second">The directory that it names second; else null.</param>
    private readonly record struct UnderWay(CachedInode First, CachedInode? Second, CacheStamp Asked);

    private UnderWay Begin(Mutation change)
    {
        CacheStamp asked = _validity.Stamp(_changes + 1);
        // One after the other: what is not being changed may be forgotten when another is looked for.
        CachedInode first = FileOf(change.File);
        first.BeginMutation(++_changes, asked);
        first.ReshapesInFlight += change.Reshapes ? 1 : 0;
        CachedInode? second = change.SecondDirectory == default || change.SecondDirectory == change.File
            ? null : FileOf(change.SecondDirectory);
        second?.BeginMutation(++_changes, asked);
        return new UnderWay(first, second, asked with { Mutation = _changes });
    }

    private void End(in UnderWay underWay, Mutation change, Errno status, bool isPromised)
    {
        _changes++;
        Changed?.Invoke();
        (CachedInode first, CachedInode? second) = (underWay.First, underWay.Second);
        first.ReshapesInFlight -= change.Reshapes ? 1 : 0;
        if (status != Errno.Ok && change.Op is FileOp.Write or FileOp.WriteParts)
        {
            _contents.Invalidate(first);
        }
        if (status == Errno.EDQUOT && change.Op is not (FileOp.WriteParts or FileOp.Rename))
        {
            // Who tries again and again does not keep others from knowing the directory.
            first.EndUnchanged(_changes);
            second?.EndUnchanged(_changes);
            return;
        }
        if (status == Errno.Ok && change.Reshapes)
        {
            Reshape(first, change);
        }
        DentryCache? firstNames = first.DentriesAfterMutation(), secondNames = second is null
            ? firstNames : second.DentriesAfterMutation();
        first.EndMutation(_changes, change.Result.Of(first.Handle), isPromised);
        second?.EndMutation(_changes, change.Result.Of(second.Handle), isPromised);
        if (status == Errno.Ok)
        {
            NoteUnsynced(change.File);
            NoteUnsynced(change.SecondDirectory);
            NoteUnsynced(change.Result.Created.Handle);
            _users.Add(change.Credentials.Uid);
            _rootIsItself |= change.Credentials.Uid == 0 && NobodyMayNot(change);
            FileAttributes made = change.Result.Created;
            _delegation?.NoteTime(Math.Max(made.CtimeNanos,
                Math.Max(change.Result.First.CtimeNanos, change.Result.Second.CtimeNanos)));
            Follow(change, underWay, isPromised, firstNames, secondNames);
        }
        else
        {
            _contents.Invalidate(first);
        }
    }

    private void NoteUnsynced(FileHandle file)
    {
        if (file != default)
        {
            Unsynced?.Add(UnsyncedKind.Change, file);
        }
    }

    /// <summary>Bytes of a file have moved, if it is known how.</summary>
    private void Reshape(CachedInode file, Mutation change)
    {
        if (file.Data is not { } content)
        {
            return;
        }
        if (change is SetAttrMutation && file.MutationsInFlight == 1 && file.IsValid(content.Stamp))
        {
            _contents.Resize(content, change.Result.First.SizeBytes);
        }
        else
        {
            _contents.Invalidate(file);
        }
    }

    /// <summary>Names, and what they stand for, are as a change has made them.</summary>
    /// <param name="first">Those of the directory that it names first, if they are known; so for the second.</param>
    private void Follow(Mutation change, in UnderWay underWay, bool isPromised, DentryCache? first, DentryCache? second)
    {
        MutationResult result = change.Result;
        ChangeTime time = isPromised ? ChangeTime.Of(result.First) : default;
        if (result.Unlinked != default)
        {
            _ = result.IsOrphaned && _orphans.Add(result.Unlinked);
            FollowName(result.Unlinked, links: -1, time);
        }
        switch (change)
        {
            case CreateMutation made:
                first?.Set(made.Name, result.Created.Handle);
                LearnMade(made, underWay, isPromised);
                break;
            case RemoveMutation removed:
                first?.Set(removed.Name, default);
                break;
            case RenameMutation renamed:
                FollowRename(renamed, underWay, first, second, time);
                break;
            case LinkMutation linked:
                _orphans.Remove(linked.File);
                second?.Set(linked.Name, linked.File);
                break;
            case OpaqueMutation { Op: FileOp.CreateUnnamed }:
                _orphans.Add(result.Created.Handle);
                LearnMade(change, underWay, isPromised);
                break;
            case SetAttrMutation { Reshapes: true } when result.First.SizeBytes == 0
                && underWay.First is { MutationsInFlight: 0, Data: null }:
                Keep(underWay.First, result.First, isPromised ? underWay.Asked : underWay.Asked.WithoutLease, []);
                break;
            case OpaqueMutation { Op: FileOp.ReleaseOrphan }:
                _orphans.Remove(change.File);
                underWay.First.Invalidate(_changes);
                _contents.Invalidate(underWay.First);
                break;
        }
    }

    /// <summary>Whether a change that was made shows that root made it, and not nobody in its place.</summary>
    private static bool NobodyMayNot(Mutation change)
    {
        return change switch
        {
            CreateMutation => !change.Result.Existed && change.Result.Created.Uid == 0,
            // Of a file, or of the directory that lost a name.
            WriteMutation or SetAttrMutation or RemoveMutation or RenameMutation => NobodyMayWriteTo(change.Result.First),
            _ => false,
        };
    }

    private static bool NobodyMayWriteTo(in FileAttributes file) =>
        file.Uid != FileLimits.Nobody && file.Gid != FileLimits.Nobody && (file.Mode & WriteContent) == 0
            && (file.Flags & AttributeFlags.HasAccessList) == 0;

    /// <summary>
    /// Finds out whether the replicas take root for nobody, as is told of a client when it is added. If they do not,
    /// modes say what root may do.
    /// </summary>
    public async ValueTask LearnOfRootAsync()
    {
        if (_lease is null)
        {
            return;
        }
        Credentials root = new(0, 0, []);
        Outcome<FileAttributes> top = await AskForAttributesAsync(root, FileHandle.Root, call: null);
        if (!top.Failed && NobodyMayWriteTo(top.Value))
        {
            OpBuffer buffer = Rent();
            WireWriter writer = buffer.Begin(FileOp.Access, root, FileHandle.Root);
            writer.U32(WriteContent);
            InvokeResult result = await AskAsync(buffer.Written(writer), buffer.Body, call: null);
            _rootIsItself |= result.Status == Errno.Ok;
        }
    }

    /// <summary>Nobody else can have named the new inode yet, but who has looked since.</summary>
    private void LearnMade(Mutation change, in UnderWay underWay, bool isPromised)
    {
        FileAttributes made = change.Result.Created;
        CacheStamp asked = isPromised ? underWay.Asked : underWay.Asked.WithoutLease;
        // It is about to be used.
        CachedInode file = FileOf(made.Handle);
        if (file.MutationsInFlight > 0 || LastChangeOf(made.Handle) > asked.Mutation || !file.Store(made, asked))
        {
            return;
        }
        if (made.SizeBytes == 0 && IsRegular(made) && !change.Result.Existed)
        {
            Keep(file, made, asked, []);
        }
        if (change.Op == FileOp.Mkdir && isPromised)
        {
            DentryCache names = file.DentriesToFill(asked);
            (names.CompleteBelow, names.Parent) = (FileLimits.EndCookie, change.File);
            uint rights = made.Uid == change.Credentials.Uid ? made.Mode >> 6 & (ToSearch | ToList) : 0;
            file.Grant(change.Credentials, rights);
        }
    }

    /// <summary>A file lost a name, or has another one: its change time is that of the directory.</summary>
    /// <param name="time">Zero if that is not known.</param>
    private void FollowName(FileHandle handle, int links, ChangeTime time)
    {
        NoteUnsynced(handle);
        CachedInode file = FileOf(handle);
        if (time == default || !file.TryUpdateLinks(_changes, links, time))
        {
            file.Invalidate(_changes);
            _contents.Invalidate(file);
        }
    }

    private void FollowRename(RenameMutation change, in UnderWay underWay, DentryCache? from, DentryCache? to,
        ChangeTime time)
    {
        FileHandle moved = default, replaced = default;
        if ((change.Flags & RenameFlags.Whiteout) != 0 || from is null || to is null
            || !from.TryFind(change.Name, out moved) || moved == default
            || !to.TryFind(change.NewName, out replaced))
        {
            // Something has another change time, and nobody says what.
            ForgetAllBut(underWay);
        }
        else if (moved != replaced)
        {
            // Two names of one file both stay.
            from.Set(change.Name, (change.Flags & RenameFlags.Exchange) != 0 ? replaced : default);
            to.Set(change.NewName, moved);
            FollowName(moved, links: 0, time);
            if (replaced != default && (change.Flags & RenameFlags.Exchange) != 0)
            {
                FollowName(replaced, links: 0, time);
            }
        }
    }

    private void ForgetAllBut(in UnderWay known)
    {
        bool isFirstKnown = known.First.TryGetValid(out FileAttributes first);
        FileAttributes second = default;
        bool isSecondKnown = known.Second?.TryGetValid(out second) ?? false;
        ForgetAll();
        CacheStamp asked = known.Asked with { Mutation = _changes };
        _ = isFirstKnown && known.First.Store(first, asked);
        _ = isSecondKnown && known.Second!.Store(second, asked);
    }
}
