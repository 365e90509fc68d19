using BfsClient.Mount.Rpc;

namespace BfsClient.Commands.Snapshots;

/// <summary>Lets tasks on one thread share round trips: their reads wait until <see cref="Send"/>.</summary>
internal sealed class BatchedReads(Func<IReadOnlyList<DriveCall>, RawReply[]> invoke)
{
    private const int MaxBatch = 32;

    private readonly List<(DriveCall Call, TaskCompletionSource<RawReply> Done)> _waiting = [];

    public Task<RawReply> ReadAsync(DriveCall call)
    {
        _waiting.Add((call, new TaskCompletionSource<RawReply>()));
        return _waiting[^1].Done.Task;
    }

    /// <summary>Sends the oldest reads. Their tasks continue inside this call.</summary>
    public void Send()
    {
        (DriveCall Call, TaskCompletionSource<RawReply> Done)[] batch = [.. _waiting.Take(MaxBatch)];
        _waiting.RemoveRange(0, batch.Length);
        RawReply[] replies = batch.Length == 0 ? [] : invoke([.. batch.Select(read => read.Call)]);
        for (int i = 0; i < batch.Length; i++)
        {
            batch[i].Done.SetResult(replies[i]);
        }
    }
}
