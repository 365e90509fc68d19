namespace BfsBench.Protocols.Register;

/// <summary>Lamport's timestamp: a counter, with the writer to break ties.</summary>
internal sealed record Timestamp(long Counter, int Writer)
{
    public bool IsAfter(Timestamp other) => (Counter, Writer).CompareTo((other.Counter, other.Writer)) > 0;
}

internal sealed record Copy(Timestamp Timestamp, byte[] Value)
{
    public static readonly Copy Initial = new(new Timestamp(0, 0), []);
}

// Each message names the client's operation, so that a late answer does not count for the next one.
internal sealed record Query(long Operation);
internal sealed record Queried(long Operation, Copy Copy);
internal sealed record Store(long Operation, Copy Copy);
internal sealed record Stored(long Operation);

/// <summary>
/// A replica of the register of Attiya, Bar-Noy and Dolev, "Sharing Memory Robustly in Message-Passing Systems", with
/// several writers. It keeps the newest copy that it has seen; the protocol is in <see cref="RegisterClient"/>.
/// </summary>
internal sealed class RegisterReplica(NodeContext context) : Node(context, Messages)
{
    public static readonly Codec Messages = new(typeof(Query), typeof(Queried), typeof(Store), typeof(Stored));

    private Copy _copy = Copy.Initial;

    protected override void Receive(int from, object message)
    {
        switch (message)
        {
            case Query query:
                Send(from, new Queried(query.Operation, _copy));
                break;
            case Store store:
                if (store.Copy.Timestamp.IsAfter(_copy.Timestamp))
                {
                    _copy = store.Copy;
                }
                Send(from, new Stored(store.Operation));
                break;
        }
    }
}
