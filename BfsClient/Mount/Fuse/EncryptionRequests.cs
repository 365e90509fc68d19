using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>Executes the <see cref="EncryptionCalls"/>.</summary>
internal static class EncryptionRequests
{
    public static async ValueTask<Outcome<byte[]>> ExecuteAsync(FileOperations files, FuseRequest request, uint command,
        byte[] arguments)
    {
        (KeyringOperations keyrings, Credentials cred) = (files.Keyrings, files.CredentialsOf(request.Caller));
        FileHandle node = request.Node;
        switch (command)
        {
            case EncryptionCalls.Describe:
                Outcome<EncryptionStatus> status = await keyrings.DescribeAsync(cred, node, request);
                return status.Failed ? status.Error : Encode(status.Value);
            case EncryptionCalls.Enable:
                return new(await keyrings.EnableAsync(cred, node, arguments, request), []);
            case EncryptionCalls.Grant:
                return new(await keyrings.GrantAsync(cred, node, arguments, request), []);
            case EncryptionCalls.Rotate:
                return new(await RotateAsync(keyrings, cred, request, arguments), []);
            case EncryptionCalls.Renew:
                return new(await keyrings.VisitGrantedAsync(cred, renews: true, request), []);
            case EncryptionCalls.Unlock when arguments.Length == RecoveryKey.SecretBytes:
                Outcome<Errno> grant = await keyrings.UnlockAsync(cred, node, new RecoveryKey(arguments), request);
                return new(grant.Error, BitConverter.GetBytes((int)grant.Value));
            case EncryptionCalls.FindStoredName:
                return await keyrings.FindStoredNameAsync(cred, node, arguments, request);
            default:
                return Errno.EINVAL;
        }
    }

    private static ValueTask<Errno> RotateAsync(KeyringOperations keyrings, Credentials cred, FuseRequest request,
        byte[] arguments)
    {
        WireReader reader = new(arguments);
        uint serial = reader.U32();
        byte[] recovery = reader.Name().ToArray();
        byte[][] revoked = [.. reader.ToEnd().ToArray().Chunk(KeyringLayout.FingerprintBytes)];
        return !reader.Ok ? new(Errno.EINVAL)
            : keyrings.RotateAsync(cred, request.Node, serial, revoked, recovery is [] ? null : recovery, request);
    }

    private static byte[] Encode(EncryptionStatus status)
    {
        EncryptionState state = status.Mark.Exists ? EncryptionState.Encrypted : EncryptionState.Plain;
        if (status.Mark.IsRoot)
        {
            state |= EncryptionState.Root;
        }
        if (status.IsUnlocked)
        {
            state |= EncryptionState.Unlocked;
        }
        if (status.IsImpostor)
        {
            state |= EncryptionState.Impostor;
        }
        byte[] result = new byte[EncryptionCalls.BufferBytes];
        WireWriter writer = new(result);
        writer.U8((byte)state);
        writer.Name(status.Mark.Identity());
        writer.Name(status.OwnKey);
        writer.Bytes(status.Keyring is { } keyring ? keyring.Bytes : default);
        return result[..writer.Length];
    }
}
