using BfsCore.Hosting;
using BfsCore.Membership.Joining;

namespace BfsCore.Host;

/// <summary>Answers machines that run "bfs join": fellow founders, and the holders of invitations.</summary>
/// <param name="members">Those in force.</param>
internal sealed class JoinAnswers(ClusterDirectory directory, ReplicaId id, Func<ClusterConfig> members,
    INetwork network)
{
    private readonly FounderRecord? _founder = FounderRecord.Read(directory, id);
    private readonly WelcomeDesk _desk = new();

    public bool TryAnswer(ReadOnlySpan<byte> message, SourceAddress source)
    {
        DateTimeOffset now = DateTimeOffset.UtcNow;
        if ((_founder?.TryAnswer(message, now)
            ?? _desk.TryAnswer(message, members(), now.ToUnixTimeMilliseconds() * 1_000_000)) is not { } answer)
        {
            return false;
        }
        network.Answer(source, answer);
        return true;
    }
}
