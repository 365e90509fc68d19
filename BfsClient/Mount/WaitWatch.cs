using BfsClient.Mount.Rpc;
using BfsClient.Mount.Statistics;
using BfsClient.Mount.Vfs;
using BfsCore.Net.Calls;
using BfsDrive.Sessions;

namespace BfsClient.Mount;

/// <summary>
/// Finds the calls that wait, and why. Calls do no bookkeeping for this: it samples the mount once a second, and only
/// while something waits does it ask the replicas for their status or sessions, on the thread pool.
/// </summary>
/// <param name="ticket">Null: the holders of locks are not named.</param>
internal sealed class WaitWatch(ClusterInvoker cluster, MountStack stack, IFrontEnd front, SessionTicket? ticket)
{
    /// <summary>Shorter waits are normal latency, and are not reported.</summary>
    private const long MinWaitMicros = 1_000_000;

    /// <summary>
    /// How often the sessions are queried again during one wait, which for a lock may last for hours.
    /// </summary>
    private const long SessionsIntervalMicros = 8_000_000;

    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(1.5);

    private long _completed;
    private long? _stalledSinceMicros;
    private Task<MonitorAnswer?[]>? _askingStatus;
    private MonitorAnswer?[]? _status;
    private Task<DriveSessions?>? _askingSessions;
    private DriveSessions? _sessions;
    private long _sessionsMicros;

    /// <summary>To be called once a second.</summary>
    public void Sample(long nowMicros)
    {
        if (cluster.Outstanding == 0 || cluster.Completions != _completed)
        {
            (_stalledSinceMicros, _askingStatus, _status) = (cluster.Outstanding == 0 ? null : nowMicros, null, null);
            _completed = cluster.Completions;
        }
        _stalledSinceMicros ??= cluster.Outstanding == 0 ? null : nowMicros;
        if (IsStalled(nowMicros) && _askingStatus is not { IsCompleted: false })
        {
            _status = ResultOf(_askingStatus);
            BfsCore.ClusterConfig members = cluster.Members;
            _askingStatus = Task.Run(() => MonitorClient.AskAllAsync(members, s_timeout));
        }
        SampleSessions(nowMicros);
    }

    /// <summary>The most urgent first.</summary>
    public IReadOnlyList<WaitingCall> Waiting(long nowMicros)
    {
        bool isStalled = IsStalled(nowMicros);
        List<PendingCall> calls = [.. Overdue(nowMicros)];
        if (calls.Count == 0 && !isStalled)
        {
            return [];
        }
        var explainer = new WaitExplainer(cluster.Members, cluster.Id)
        {
            IsStalled = isStalled,
            Requests = cluster.Outstanding,
            DurableRequests = cluster.DurableOutstanding,
            IsRecalling = stack.IsRecalling,
            IsThrottled = stack.IsThrottled,
            DirtyBytes = stack.DirtyBytes,
            Replicas = ResultOf(_askingStatus) ?? _status,
            Sessions = ResultOf(_askingSessions) ?? _sessions,
            LocalConflict = stack.FindLocalConflict,
        };
        List<WaitingCall> waiting = [.. calls.Select(call =>
        {
            (WaitCause cause, string reason) = explainer.Explain(call);
            return new WaitingCall(CallCounters.NameOf(call.Kind), call.Pid, call.File.Inode,
                nowMicros - call.StartMicros, cause, reason);
        })];
        // Report stalled write-back too. Its programs may have been told of success, and have exited.
        long stalledMicros = nowMicros - _stalledSinceMicros ?? 0;
        if (isStalled && !waiting.Exists(call => call.Cause != WaitCause.Lock && call.WaitedMicros >= stalledMicros))
        {
            (WaitCause cause, string reason) = explainer.Explain(call: null);
            waiting.Add(new WaitingCall("background", Pid: 0, Inode: 0, stalledMicros, cause, reason));
        }
        return WaitingCall.MostUrgentFirst(waiting);
    }

    private static T? ResultOf<T>(Task<T>? task) => task is { IsCompletedSuccessfully: true } ? task.Result : default;

    private bool IsStalled(long nowMicros) => cluster.Outstanding > 0 && cluster.Completions == _completed
        && nowMicros - _stalledSinceMicros >= MinWaitMicros;

    private IEnumerable<PendingCall> Overdue(long nowMicros) =>
        front.Pending.Where(call => nowMicros - call.StartMicros >= MinWaitMicros);

    private void SampleSessions(long nowMicros)
    {
        long[] starts = [.. Overdue(nowMicros).Where(call => call.Lock is not null || stack.IsRecalling)
            .Select(call => call.StartMicros)];
        if (starts.Length == 0)
        {
            (_askingSessions, _sessions) = (null, null);
        }
        else if (_askingSessions is null || (_askingSessions.IsCompleted
            && (starts.Max() > _sessionsMicros || nowMicros - _sessionsMicros >= SessionsIntervalMicros)))
        {
            (_sessions, _sessionsMicros) = (ResultOf(_askingSessions), nowMicros);
            BfsCore.ClusterConfig members = cluster.Members;
            _askingSessions = Task.Run(() => SessionQuery.AskAsync(members, s_timeout, ticket));
        }
    }
}
