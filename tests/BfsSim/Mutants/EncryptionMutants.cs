namespace BfsSim.Mutants;

/// <summary>What keeps an encrypted directory secret and authentic, and its keys with those who have a grant.</summary>
internal static class EncryptionMutants
{
    private const string Blocks = "encryption.md, Blocks", NewKeys = "encryption.md, New keys";
    private const string Replicas = "file-protocol.md, Encrypted directories";
    private const string Cipher = "BfsCore/FileEncryption/FileCipher.cs";
    private const string Rules = "BfsReplica/Snfsd/Access/EncryptionRules.cs";
    private const string Keyrings = "BfsClient/Mount/Vfs/KeyringOperations.cs";
    private const string BlockTest = "FormatTests.A_block_decrypts_only_unchanged_and_in_its_place";
    private const string RefusalTest = "EncryptedNameTests.The_replicas_refuse_the_operations_of_an_earlier_release";

    public static Mutant[] All { get; } =
    [
        new("cipher-tag", "a block with a wrong tag is refused", Blocks, Cipher,
            "catch (CryptographicException) { return false; }", "catch (CryptographicException) { }")
        {
            Test = BlockTest,
        },
        new("cipher-position", "a block's tag covers its index", Blocks, Cipher,
            "WriteUInt64LittleEndian(associated, index);", "WriteUInt64LittleEndian(associated, 0);")
        {
            Test = BlockTest,
        },
        new("cipher-nonce", "each block has a nonce of its own (one for each write)", Blocks, Cipher,
            "random.Slice(1 + (i * NonceBytes), NonceBytes)", "random.Slice(1, NonceBytes)")
        {
            Test = "FreshnessTests.Each_block_of_each_write_has_another_nonce",
        },
        new("plaintext-write", "replicas refuse plaintext for an encrypted file", Replicas, Rules,
            "(hasBlocks && IsAligned(offset)", "(IsAligned(offset)")
        {
            Test = RefusalTest,
        },
        new("plaintext-name", "replicas accept new names only under a directory's present key", Replicas, Rules,
            "StoredName.KeyOf(name) == directory.Encryption.Key", "true")
        {
            Profile = SimProfiles.EncryptionName,
        },
        new("encrypted-boundary", "replicas refuse a move into or out of an encrypted directory", Replicas,
            "BfsReplica/Snfsd/Operations/RenameOperation.cs",
            "if (!from.Encryption.SharesKeysWith(to.Encryption)) { return Errno.EXDEV; }", "")
        {
            Profile = SimProfiles.EncryptionName,
        },
        new("encrypted-hole", "replicas refuse a hole in a part of an encrypted block", Replicas, Rules,
            "!file.IsRegular || IsAligned(offset)", "true")
        {
            Test = RefusalTest,
        },
        new("block-version", "a block is replaced only in the version that its writer saw", "encryption.md, Writing",
            "BfsReplica/Snfsd/Operations/BlockOperation.cs",
            "VersionAt(inode, index) != VersionOf(conditions.Bytes(16))", "conditions.Bytes(16).IsEmpty")
        {
            Profile = SimProfiles.EncryptionName,
        },
        new("keyring-root", "a keyring opens only at the root whose identity its first key gives",
            "encryption.md, Marks", "BfsCore/FileEncryption/Keyring.cs",
            "|| !key.RootMark(layout.RecoveryPublicKey).IsAlike(root)", "")
        {
            Test = "FormatTests.A_keyring_opens_only_for_its_clients_unchanged_and_at_its_own_root",
        },
        new("grant-permission", "a grant is sent only for a caller that may change the keyring", NewKeys, Keyrings,
            "await SetAsync(cred, root.Handle, mark, keyring, call);", "Errno.Ok;")
        {
            Test = "RevocationTests.A_user_who_may_not_grant_cannot_have_the_key_wrapped_and_sent",
        },
        new("revocation-key", "a revocation draws a new secret (only a new number)", NewKeys, Keyrings,
            "DirectoryKey.Generate(chain.Count + 1, options.Entropy)",
            "new DirectoryKey(chain.Count + 1, chain.Newest.Secret.ToArray())")
        {
            Test = "FreshnessTests.A_revocation_starts_a_key_with_another_secret",
        },
        new("revocation-kept", "a keyring is replaced only with one that begins with its keys", NewKeys,
            "BfsCore/FileProtocol/KeyringLayout.cs", "History.StartsWith(earlier.History)", "true")
        {
            Test = "FreshnessTests.A_restore_brings_no_earlier_key_back_into_use",
        },
        new("keyring-stale", "replicas refuse a keyring that is out of date", Replicas,
            "BfsReplica/Snfsd/Operations/KeyOperations.cs", "isNext && keyring.Continues(present)", "true")
        {
            Profile = SimProfiles.EncryptionName,
        },
    ];
}
