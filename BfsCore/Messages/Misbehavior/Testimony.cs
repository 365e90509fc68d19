namespace BfsCore.Messages.Misbehavior;

/// <summary>An accusation and the principal that makes it: a replica's or a client's id.</summary>
internal readonly record struct Claim(int Witness, Accusation Accusation);

/// <summary>What a replica tells the operator. A faulty one may say anything.</summary>
/// <param name="Claims">Its own, and those that clients have reported to it.</param>
/// <param name="RecoveredNanos">By replica, when its last completed recovery was ordered; 0 if none was.</param>
internal sealed record ReplicaTestimony(IReadOnlyList<Claim> Claims, IReadOnlyList<long> RecoveredNanos);

/// <summary>What a mount on the operator's own machine has seen. The operator trusts it.</summary>
internal sealed record MountTestimony(ClientId Client, string MountPoint, IReadOnlyList<Accusation> Accusations);
