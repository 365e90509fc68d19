namespace BfsClient.FileSystem;

/// <summary>The released form of <see cref="Rpc.ICacheLease"/>, for invokers that programs supply.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public interface IResultLease
{
    /// <summary>Called when other clients have changed something.</summary>
    Action? Changed { get; set; }

    /// <inheritdoc cref="Rpc.ICacheLease.TakeStamp"/>
    long TakeStamp();

    /// <inheritdoc cref="Rpc.ICacheLease.Holds"/>
    bool Holds(uint part, long stamp);
}
