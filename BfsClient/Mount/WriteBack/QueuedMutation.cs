using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>A mutation that enters the queue.</summary>
/// <param name="Number">Later mutations have higher ones.</param>
/// <param name="Mutation">With its predicted result, unless it is awaited.</param>
/// <param name="TimeNanos">Its change time; 0: the replicas choose.</param>
/// <param name="Created">The reserved inode that it uses; zero if none.</param>
internal readonly record struct QueuedMutation(long Number, Mutation Mutation, long TimeNanos, FileHandle Created,
    FileBefore Before)
{
    /// <summary>Null if the mutation was predicted.</summary>
    public AwaitedMutation? Awaited { get; init; }

    public EncodedChange Encoded(ReadOnlyMemory<byte> operation) => new(TimeNanos, Created, operation, Before);
}

/// <summary>Receives the outcome of a queued mutation that was not predicted, and whose caller waits.</summary>
internal sealed class AwaitedMutation
{
    /// <summary>EOUTDATED if it was not executed, and can be sent by itself.</summary>
    public Errno Status { get; set; } = Errno.EOUTDATED;

    public bool IsLeased { get; set; }
}

/// <summary>Why the cache cannot rest on predicted results.</summary>
internal enum Mismatch
{
    /// <summary>A result is as predicted, but the lease does not cover it.</summary>
    NoLease,

    /// <summary>A mutation has succeeded with another result.</summary>
    OtherResult,

    /// <summary>Mutations were delivered late, so they may have followed other mounts' mutations.</summary>
    Late,
}
