namespace BfsClient.Mount.Vfs;

/// <summary>
/// The components through which calls pass that may concern an encrypted directory (docs/internals/encryption.md).
/// Everything below them sees names, sizes and offsets as the replicas store them.
/// </summary>
internal sealed record EncryptionLayer(EncryptionMarks Marks, EncryptedNames Names, EncryptedListings Listings,
    EncryptedOpens Opens, EncryptedData Data, EncryptedRanges Ranges, EncryptedXattrs Xattrs,
    KeyringOperations Keyrings, KeyRewriter Rewriter);
