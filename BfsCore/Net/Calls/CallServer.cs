using System.Security.Cryptography;
using BfsCore.Messages;
using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Net.Calls;

/// <summary>
/// A replica's side of a <see cref="Call"/>. A query may be a replay, or come from a faulty machine with a forged
/// address. So a handler must be cheap and safe to repeat, and no answer is larger than its query.
/// </summary>
internal sealed class CallServer(ClusterConfig config, ReplicaId id)
{
    private const int MaxQueryBytes = 8192;

    private readonly CallKey _key = new(config, id);
    private readonly int _answerBytes = Math.Min(MonitorProtocol.QueryBytes, config.DatagramBytes);
    private readonly Dictionary<Topic, Handler> _handlers = [];

    private int PartBytes => _answerBytes - CallKey.OverheadBytes - Call.BodyAt;

    /// <param name="answer">Returns null for no answer; the caller then repeats its query.</param>
    public void On<TQuery, TAnswer>(Question<TQuery, TAnswer> question, Func<TQuery, SourceAddress, TAnswer?> answer)
    {
        (object? Value, byte[] Json) last = (null, []);
        On(question.Topic, (json, source) =>
        {
            if (!question.TryReadQuery(json, out TQuery? query) || answer(query, source) is not { } value)
            {
                return null;
            }
            // A handler that caches its answer pays for the serialization only once.
            if (!ReferenceEquals(value, last.Value))
            {
                last = (value, question.Write(value));
            }
            return last.Json;
        });
    }

    /// <summary>The same with JSON as bytes.</summary>
    public void On(Topic topic, Func<ReadOnlySpan<byte>, SourceAddress, byte[]?> answer) =>
        _handlers[topic] = new Handler(answer);

    /// <summary>Accepts any bytes.</summary>
    /// <returns>The datagram to send back, or null.</returns>
    public byte[]? Answer(ReadOnlySpan<byte> datagram, SourceAddress source)
    {
        if (datagram.Length is < MonitorProtocol.QueryBytes or > MaxQueryBytes
            || !MonitorProtocol.TryReadHeader(datagram, MonitorProtocol.Query, datagram.Length, out ulong nonce))
        {
            return null;
        }
        if (_key.Open(datagram) is not { } query)
        {
            byte[] refusal = new byte[MonitorProtocol.HeaderBytes];
            MonitorProtocol.WriteHeader(refusal, MonitorProtocol.Refusal, refusal.Length, nonce);
            return refusal;
        }
        if (!_handlers.TryGetValue((Topic)U32(query, 0), out Handler? handler))
        {
            return null;
        }
        uint offset = U32(query, 4);
        ulong handle = U64(query, 8);
        byte[]? whole = handle == 0 ? handler.Answer(query.AsSpan(Call.BodyAt), source) : handler.Find(handle);
        if (whole is null || offset >= whole.Length)
        {
            return null;
        }
        byte[] answer = new byte[Call.BodyAt + PartBytes];
        U32(answer, 4, (uint)whole.Length);
        U64(answer, 8, handle == 0 && whole.Length > PartBytes ? handler.Keep(whole) : handle);
        whole.AsSpan((int)offset, Math.Min(PartBytes, whole.Length - (int)offset)).CopyTo(answer.AsSpan(Call.BodyAt));
        return _key.Seal(MonitorProtocol.Answer, nonce, answer);
    }

    /// <summary>Keeps the latest long answers of one topic, so that a flood of another cannot evict them.</summary>
    private sealed class Handler(Func<ReadOnlySpan<byte>, SourceAddress, byte[]?> answer)
    {
        /// <summary>The oldest answers go when both limits are exceeded.</summary>
        private const int MaxKept = 8, MaxKeptBytes = 1 << 20;

        private readonly Dictionary<ulong, byte[]> _kept = [];
        private long _keptBytes;

        /// <summary>Handles count up from a random start, so that none fits an answer of an earlier process.</summary>
        private ulong _newest = BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(sizeof(ulong))) >> 1;

        public byte[]? Answer(ReadOnlySpan<byte> query, SourceAddress source) => answer(query, source);

        public byte[]? Find(ulong handle) => _kept.GetValueOrDefault(handle);

        /// <returns>The handle under which the further parts can be fetched.</returns>
        public ulong Keep(byte[] whole)
        {
            if (Find(_newest) != whole)
            {
                _kept[++_newest] = whole;
                _keptBytes += whole.Length;
            }
            while (_kept.Count > MaxKept && _keptBytes > MaxKeptBytes)
            {
                _kept.Remove(_newest + 1 - (ulong)_kept.Count, out byte[]? oldest);
                _keptBytes -= oldest!.Length;
            }
            return _newest;
        }
    }
}
