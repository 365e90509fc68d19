namespace BfsReplica.FileService.Access;

/// <summary>The permission bits of one class of users, as in access(2).</summary>
internal static class Permission
{
    public const uint Read = 4;
    public const uint Write = 2;
    public const uint Execute = 1;
    public const uint Search = Execute;

    /// <summary>Needed to add or remove a directory's entries.</summary>
    public const uint WriteAndSearch = Write | Search;
    public const uint All = Read | Write | Execute;
}
