namespace BfsSim.Mutants;

/// <summary>What keeps an encrypted directory secret and authentic, and its keys with those who have a grant.</summary>
internal static class EncryptionMutants
{
    private const string Blocks = "encryption.md, Blocks", NewKeys = "encryption.md, New keys";
    private const string Replicas = "file-protocol.md, Encrypted directories";
    private const string Cipher = "BfsDrive/Encryption/FileCipher.cs";
    private const string Rules = "BfsReplica/FileService/Access/EncryptionRules.cs";
    private const string Keyrings = "BfsClient/Mount/Vfs/KeyringOperations.cs";
    private const string WriteKeys = "BfsClient/Mount/Vfs/WriteKeys.cs";
    private const string KeyOperations = "BfsReplica/FileService/Operations/KeyOperations.cs";
    private const string Restores = "BfsReplica/FileService/Snapshots/RestoreKeyrings.cs";
    private const string Pins = "encryption.md, Pins", Keeping = "encryption.md, Keyrings at the replicas";
    private const string RandomTest = "AdministrationTests.Random_commands_keep_secrets_secret_and_files_readable";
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
            "BfsReplica/FileService/Operations/RenameOperation.cs",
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
            "BfsReplica/FileService/Operations/BlockOperation.cs",
            "VersionAt(inode, index) != VersionOf(conditions.Bytes(16))", "conditions.Bytes(16).IsEmpty")
        {
            Profile = SimProfiles.EncryptionName,
        },
        new("keyring-root", "a keyring opens only at the root whose identity its first key gives",
            "encryption.md, Marks", "BfsDrive/Encryption/Keyring.cs",
            "|| !key.RootMark(layout.FirstRecoveryPublicKey).IsAlike(root)", "")
        {
            Test = "FormatTests.A_keyring_opens_only_for_its_clients_unchanged_and_at_its_own_root",
        },
        new("grant-permission", "a grant is sent only for a caller that may change the keyring", NewKeys, Keyrings,
            "await SetAsync(keyring);", "Errno.Ok;")
        {
            Test = "RevocationTests.A_user_who_may_not_grant_cannot_have_the_key_wrapped_and_sent",
        },
        new("revocation-key", "a revocation draws a new secret (only a new number)", NewKeys, WriteKeys,
            "DirectoryKey.Generate(chain.Count + 1, options.Entropy)",
            "new DirectoryKey(chain.Count + 1, chain.Newest.Secret.ToArray())")
        {
            Test = "FreshnessTests.A_revocation_starts_a_key_with_another_secret",
        },
        new("revocation-kept", "a keyring is replaced only with one that begins with its keys", NewKeys,
            "BfsDrive/Protocol/KeyringLayout.cs", "History.StartsWith(earlier.History)", "true")
        {
            Test = "KeyringTests.A_restore_refuses_a_snapshot_whose_keys_a_restore_of_version_9_has_lost",
        },
        new("keyring-stale", "replicas refuse a keyring that is out of date", Replicas, KeyOperations,
            "isNext && keyring.Continues(present)", "true")
        {
            Profile = SimProfiles.EncryptionName,
        },
        new("move-root", "a directory that holds a root gives mv no EXDEV", Pins,
            "BfsReplica/FileService/Operations/RenameOperation.cs", "MayHoldRoot(a.Source) ? Errno.EPERM",
            "MayHoldRoot(a.Source) ? Errno.EXDEV")
        {
            Test = RandomTest,
        },
        new("move-out", "a move into a plain directory gives mv no EXDEV", Pins,
            "BfsClient/Mount/Vfs/EncryptedNames.cs", "return Errno.EPERM;", "return Errno.EXDEV;")
        {
            Test = RandomTest,
        },
        new("trash", "a mount that shows an encrypted directory has no plain trash", Pins,
            "BfsClient/Mount/Vfs/TrashGuard.cs", "&& pins.HasRootWithin(subdirectory)",
            "&& pins.HasRootWithin(subdirectory) && false")
        {
            Test = RandomTest,
        },
        new("pin", "a mount refuses what has taken a root's place", Pins, "BfsClient/Mount/Vfs/PinnedRoots.cs",
            "if (_impostors.Add(file))", "if (_impostors.Contains(file))")
        {
            Test = RandomTest,
        },
        new("keyring-signature", "only a holder of the key changes a keyring", Keeping, KeyOperations,
            "if (!PublicKeys.Verify(", "if (signer.IsEmpty && !PublicKeys.Verify(")
        {
            Test = RandomTest,
        },
        new("restore-keyring", "a restored root gets its last keyring", Keeping,
            "BfsReplica/FileService/Snapshots/FileRestorer.cs", "last.IsWellFormed ? last.Bytes : wanted.Bytes",
            "wanted.IsWellFormed ? wanted.Bytes : last.Bytes")
        {
            Test = RandomTest,
        },
        new("restore-grants", "a restore leaves a root's keyring alone", Keeping,
            "BfsReplica/FileService/Snapshots/FileRestorer.cs",
            "if (volume.Has(Feature.LastingKeyrings) ? present.IsWellFormed : !wanted.Continues(present)) { return; } "
                + "KeyringLayout last = volume.Keyrings.Successor(live.Encryption, wanted);",
            "if (!wanted.Continues(present)) { return; } KeyringLayout last = present.IsWellFormed ? default "
                + ": volume.Keyrings.Successor(live.Encryption, wanted);")
        {
            Test = RandomTest,
        },
        new("restore-copy", "a restore makes no second copy of a root", Keeping, Restores,
            "client.Fail(Errno.EEXIST);", "")
        {
            Test = RandomTest,
        },
        new("restore-path", "a restore takes a root from its path only by force", Keeping, Restores,
            "(Job.Options & RestoreOptions.Force) == 0", "Job.Options > RestoreOptions.All")
        {
            Test = RandomTest,
        },
        new("former-client", "no write uses a key that a former client has", NewKeys, WriteKeys,
            "Clients.Length < Keyring.Layout.Grants", "Clients.Length < 0")
        {
            Test = RandomTest,
        },
    ];
}
