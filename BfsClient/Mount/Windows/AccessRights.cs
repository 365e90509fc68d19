namespace BfsClient.Mount.Windows;

/// <summary>The access that an open requests: Windows' ACCESS_MASK ([MS-DTYP] section 2.4.3).</summary>
[Flags]
internal enum AccessRights : uint
{
    None = 0,
    ReadData = 1,
    WriteData = 2,
    AppendData = 4,
    Execute = 0x20,
    DeleteChild = 0x40,
    ReadAttributes = 0x80,
    WriteAttributes = 0x100,
    Delete = 0x1_0000,

    /// <summary>All rights that the caller has; never refused.</summary>
    MaximumAllowed = 0x200_0000,
    GenericAll = 0x1000_0000,
    GenericExecute = 0x2000_0000,
    GenericWrite = 0x4000_0000,
    GenericRead = 0x8000_0000,

    AnyRead = ReadData | Execute | GenericAll | GenericExecute | GenericRead,
    AnyWrite = WriteData | AppendData | GenericAll | GenericWrite,
}
