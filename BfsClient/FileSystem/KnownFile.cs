using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>What is known of an inode, and since when; <see cref="KnownDrive"/> keeps it.</summary>
/// <param name="lastChange">Whatever was asked for before this change of ours may be outdated.</param>
internal sealed class KnownFile(FileHandle handle, long lastChange, Validity validity)
{
    /// <summary>Callers that are remembered.</summary>
    private const int MostCallers = 4;

    private List<(Asker Caller, uint Rights)>? _admitted;
    private FileAttributes _attributes;
    private Asked _asked = Asked.Never;
    private bool _isKnown;
    private KnownNames? _names;
    private Asked _namesAsked = Asked.Never;

    // Answers to requests up to this one count only under a lease.
    private long _revalidatedSerial;

    // While changes of ours are under way; else null, as there are many files, and few of them change.
    private Result? _result;

    public FileHandle Handle { get; } = handle;

    /// <summary>Where it was listed last, and its place there; null if that is not known.</summary>
    public KnownFile? Directory { get; set; }
    public ulong Key { get; set; }

    /// <summary>
    /// Programs have it open here, or the replicas do not have all that they wrote: then it is not forgotten.
    /// </summary>
    public bool IsInUse { get; set; }

    /// <summary>This mount has changed it.</summary>
    public bool WasChangedHere { get; private set; }

    /// <summary>Writes wait in the write-behind queue or for their results: the replicas' content lacks them.</summary>
    public bool HasPendingWrites { get; set; }

    /// <summary>Changes of ours that are under way.</summary>
    public int Changing { get; private set; }

    /// <summary>Of these, how many move bytes in other ways than by writing them.</summary>
    public int Reshaping { get; set; }

    /// <summary>When the last change of ours began or ended.</summary>
    public long LastChange { get; private set; } = lastChange;

    /// <summary>It may be forgotten.</summary>
    public bool IsIdle => Changing == 0 && !IsInUse;

    /// <summary>Neither attributes nor names are known.</summary>
    public bool IsUnknown => !(_isKnown && _asked.Change >= validity.Forgotten)
        && !(_names is not null && _namesAsked.Change >= validity.Forgotten);

    /// <summary>What it holds, if that is known.</summary>
    public KnownContent? Content { get; set; }

    public KnownHoles? Holes { get; set; }

    /// <summary>Of a symbolic link; null if it is not known.</summary>
    public byte[]? Target { get; set; }

    /// <summary>The last attributes that were heard, whether or not they count.</summary>
    public ref readonly FileAttributes Last => ref _attributes;

    /// <summary>Since when they count.</summary>
    public Asked Asked => _asked;

    /// <summary>As the replicas would answer now.</summary>
    public bool TryGetAttributes(out FileAttributes attributes)
    {
        attributes = _attributes;
        return Changing == 0 && _isKnown && validity.IsSure(Handle, _asked);
    }

    /// <summary>The same, or as they would have answered a moment ago.</summary>
    public bool TryGetRecent(out FileAttributes attributes) =>
        TryGetAttributes(out attributes) || (Changing == 0 && _isKnown && IsRecent(_asked));

    /// <summary>Whether an answer is within its timeout, and not from before the last open or lock.</summary>
    public bool IsRecent(in Asked asked) => asked.Serial > _revalidatedSerial && validity.IsRecent(asked);

    public bool Counts(in Asked asked) => validity.IsSure(Handle, asked) || IsRecent(asked);

    /// <summary>No other mount has changed it since this stamp; <see cref="Asked.NoStamp"/> if unleased.</summary>
    public long LeaseStamp => Math.Max(_asked.Stamp, _namesAsked.Stamp) is var stamp && validity.Holds(Handle, stamp)
        ? stamp : Asked.NoStamp;

    /// <summary>Change times only grow: the newest of what an answer says and what is known.</summary>
    public FileAttributes Newest(in FileAttributes answer)
    {
        ref readonly FileAttributes known = ref _attributes;
        (Asked asked, bool isKnown) = (_asked, _isKnown);
        if (_result is not null)
        {
            known = ref _result.Newest;
            (asked, isKnown) = (_result.Asked, _result.IsKnown);
        }
        return isKnown && validity.Counts(Handle, asked) && known.CtimeNanos > answer.CtimeNanos ? known : answer;
    }

    /// <summary>Whether nothing shows that it has changed since something was asked for, a moment ago.</summary>
    /// <param name="ctimeNanos">Its change time then.</param>
    public bool IsAsItWas(in Asked asked, long ctimeNanos) => Changing == 0 && LastChange <= asked.Change
        && _attributes.CtimeNanos == ctimeNanos && IsRecent(asked);

    /// <summary>Names as they were known last, whether or not they count.</summary>
    public KnownNames? LastNames => _names;

    /// <summary>Names that are known of a directory; null when none are.</summary>
    public KnownNames? Names => Changing == 0 && _names is not null && validity.IsSure(Handle, _namesAsked)
        ? _names : null;

    /// <summary>
    /// The same at the end of a change of ours, which is to be made there too: nothing if another one is under way,
    /// whose place in the order is not known.
    /// </summary>
    public KnownNames? NamesOfChange()
    {
        _names = Changing == 1 && _names is not null && validity.IsSure(Handle, _namesAsked) ? _names : null;
        return _names;
    }

    /// <summary>The same, to add to them what was asked for.</summary>
    public KnownNames NamesToAmend(in Asked asked)
    {
        if (Names is { } known)
        {
            return known;
        }
        (_names, _namesAsked) = (new KnownNames(), asked);
        _admitted?.Clear();
        return _names;
    }

    /// <summary>
    /// Attributes that were asked for, and since when nothing of ours has changed them. Answers may overtake each
    /// other: change times only grow.
    /// </summary>
    /// <returns>Whether they are the newest.</returns>
    public bool Learn(in FileAttributes attributes, in Asked asked)
    {
        bool counts = _isKnown && validity.Counts(Handle, _asked);
        if (counts && attributes.CtimeNanos < _attributes.CtimeNanos)
        {
            return false;
        }
        // Nothing has changed between the two.
        bool isSame = counts && attributes.CtimeNanos == _attributes.CtimeNanos;
        Set(attributes, isSame ? _asked.OrLater(asked) : asked);
        return true;
    }

    private void Set(in FileAttributes attributes, in Asked asked)
    {
        if (attributes.Mode != _attributes.Mode || attributes.Uid != _attributes.Uid
            || attributes.Gid != _attributes.Gid || HasOtherList(attributes))
        {
            _admitted?.Clear();
        }
        (_attributes, _asked, _isKnown) = (attributes, asked, true);
    }

    /// <summary>Whether its access control list may be another than that of the attributes that are known.</summary>
    private bool HasOtherList(in FileAttributes attributes) =>
        ((attributes.Flags | _attributes.Flags) & AttributeFlags.HasAccessList) != 0
            && attributes.CtimeNanos != _attributes.CtimeNanos;

    /// <summary>A change of ours in a directory was one of this file too.</summary>
    /// <returns>Whether it is known how it is now: false if too little was, and of directories, which have parents, and
    /// of what lost its last name.</returns>
    public bool TryAmend(long change, int links, ChangeTime time)
    {
        if (!TryGetAttributes(out FileAttributes known) || (known.Mode & ModeBits.TypeMask) == ModeBits.Directory
            || known.Nlink + links == 0)
        {
            return false;
        }
        LastChange = change;
        if (known.CtimeNanos >= time.Nanos)
        {
            // They were asked for after the change, whose result took longer.
            return true;
        }
        _attributes.Nlink = (uint)(known.Nlink + links);
        time.SetCtime(ref _attributes);
        FollowWithContent();
        return true;
    }

    /// <summary>What is known of it counts no longer.</summary>
    /// <param name="change">The number of the change.</param>
    public void Forget(long change)
    {
        (_isKnown, _names, LastChange) = (false, null, change);
        if (_result is not null)
        {
            _result.IsKnown = false;
        }
        _admitted?.Clear();
    }

    /// <summary>
    /// An open or a lock must show what other mounts did until now. Nothing that was requested earlier is used unless
    /// it is leased or confirmed, including answers that are still in flight.
    /// </summary>
    public void Revalidate() => _revalidatedSerial = validity.Serial;

    /// <summary>The kernel's pages will count as this version's: none may be filled from content that is not.</summary>
    public void RevalidateIfInexact(in FileAttributes version)
    {
        if (Content is { } content && (content.MayLackWrites || content.CtimeNanos < version.CtimeNanos))
        {
            Revalidate();
        }
    }

    /// <summary>It was changed here, though the replicas are not told yet.</summary>
    public void Touch(long change) => (LastChange, WasChangedHere) = (change, true);

    /// <summary>A change of ours begins.</summary>
    public void BeginChange(long change, in Asked asked)
    {
        Touch(change);
        if (Changing++ == 0)
        {
            _result = new Result { Asked = asked, IsKnown = true };
        }
    }

    /// <summary>
    /// A change of ours has its result. When the last has, the newest attributes are the right ones: change times only
    /// grow.
    /// </summary>
    /// <param name="attributes">As the result has them; null if it does not tell.</param>
    /// <param name="isPromised">The replicas tell if others change them.</param>
    public void EndChange(long change, FileAttributes? attributes, bool isPromised = true)
    {
        LastChange = change;
        Result result = _result!;
        result.Asked = isPromised ? result.Asked : result.Asked.WithoutPromise;
        if (attributes is not { } known)
        {
            result.IsKnown = false;
        }
        else if (known.CtimeNanos >= result.Newest.CtimeNanos)
        {
            result.Newest = known;
        }
        EndOne();
    }

    /// <summary>A change of ours was refused before it changed anything.</summary>
    public void EndUnchanged(long change)
    {
        LastChange = change;
        EndOne();
    }

    private void EndOne()
    {
        if (--Changing > 0)
        {
            return;
        }
        Result result = _result!;
        _result = null;
        if (!result.IsKnown)
        {
            _isKnown = false;
            _admitted?.Clear();
        }
        else if (result.HasAttributes)
        {
            Set(result.Newest, result.Asked);
            FollowWithContent();
        }
    }

    /// <summary>If nobody else has changed anything since the content was known, all changes are in it.</summary>
    private void FollowWithContent()
    {
        if (Content is { } content && Counts(content.Asked))
        {
            content.IsSure &= validity.IsSure(Handle, content.Asked);
            content.MayLackWrites |= !content.IsSure;
            content.CtimeNanos = _attributes.CtimeNanos;
        }
    }

    /// <summary>The replicas let this caller read a file, or search (1) or list (4) a directory.</summary>
    public void Admit(in Asker caller, uint rights)
    {
        _admitted ??= [];
        int at = IndexOf(caller);
        if (at >= 0)
        {
            _admitted[at] = (caller, _admitted[at].Rights | rights);
            return;
        }
        if (_admitted.Count == MostCallers)
        {
            _admitted.RemoveAt(0);
        }
        _admitted.Add((caller, rights));
    }

    public bool Admits(in Asker caller, uint rights) =>
        IndexOf(caller) is >= 0 and int at && (_admitted![at].Rights & rights) == rights;

    private int IndexOf(in Asker caller)
    {
        for (int i = 0; i < _admitted?.Count; i++)
        {
            if (_admitted[i].Caller.Equals(caller))
            {
                return i;
            }
        }
        return -1;
    }

    /// <summary>What changes of ours made of it, which may end in any order.</summary>
    private sealed class Result
    {
        /// <summary>The newest attributes that came with one.</summary>
        public FileAttributes Newest;

        /// <summary>Since when they count.</summary>
        public Asked Asked;

        /// <summary>False once a change did not say what it made of the file.</summary>
        public bool IsKnown;

        /// <summary>False if all were refused.</summary>
        public bool HasAttributes => Newest.Mode != 0;
    }
}
