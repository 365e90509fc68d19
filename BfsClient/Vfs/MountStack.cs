namespace BfsClient.FileSystem;

/// <summary>
/// The cache and the file system of one mount, connected as its options demand. They get time only from here, so that
/// the simulator runs what a relay runs.
/// </summary>
internal sealed class MountStack
{
    private readonly LossLog _losses;

    /// <param name="self">Who operations without a caller run as.</param>
    /// <param name="nowMicros">A clock that never goes back.</param>
    /// <param name="after">Runs an action on the same thread when a time has passed.</param>
    /// <param name="warn">Takes lines for the relay's log.</param>
    public MountStack(IInvoker invoker, MountOptions options, Caller self, Func<long> nowMicros,
        Action<TimeSpan, Action> after, Action<string> warn)
    {
        FileSystemOptions fileOptions = new(options.AttributeMillis * 1000, options.Strict, self, options.Synchronous);
        Credentials asker = new(self.Uid, self.Gid, []);
        IInvoker recalling = new RecallingInvoker(invoker, asker, after);
        // A soft mount may be told that an operation has ended which is executed later; a strict one may not rely on
        // clocks.
        IResultLease? lease = options.Strict || options.SoftTimeoutMillis > 0 ? null : invoker as IResultLease;
        Drive = new KnownDrive(recalling, lease, options.Strict ? 0 : fileOptions.AttributeMicros, nowMicros);
        Drive.Failures = new FailureLog(warn);
        Files = new RemoteFileSystem(Drive, fileOptions, nowMicros, after);
        _losses = new LossLog(warn);
        Files.LocksLost = file => warn($"locks on the file with inode number {file.Inode} were lost to "
            + "another machine, while this one was cut off or after a power failure of the replicas; writes to it "
            + "give EIO until the programs that held them unlock or close it");
        if (lease is not null && !options.Synchronous)
        {
            Drive.ChangeAhead(asker, nowMicros, after);
            Files.IsAlone = () => Drive.HasDelegation;
            Drive.BeforeSharing = Files.ShareLocksAsync;
            Drive.Revoked = _losses.NoteRevocation;
            Drive.Lost = lost =>
            {
                Files.LoseChange(lost?.File);
                if (lost is { } change)
                {
                    _losses.Note(change);
                }
            };
        }
    }

    public KnownDrive Drive { get; }

    public RemoteFileSystem Files { get; }

    /// <summary>From now on the mount keeps track of what a power failure of the replicas would undo.</summary>
    /// <returns>To be called when the client has detected one.</returns>
    public Action TrackRollbacks()
    {
        Files.TrackUnsynced();
        return () => _losses.NoteRollback(Files.NoteRollback());
    }
}
