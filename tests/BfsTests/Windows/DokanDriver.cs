using System.Runtime.InteropServices;
using System.Text;
using BfsClient.Mount.Windows;

namespace BfsTests.Windows;

/// <summary>
/// Windows' side of a drive that Dokan has mounted: tests/dokan/dokan2.c, built when it is first needed.
/// </summary>
internal static unsafe partial class DokanDriver
{
    public const uint Read = 0x12_0089;
    public const uint Write = 0x12_0116;
    public const uint Delete = 0x11_0080;
    public const uint ReadAttributes = 0x80;
    public const uint MaximumAllowed = 0x200_0000;
    public const uint ShareAll = 7;
    public const uint DirectoryFile = 1;
    public const uint WriteThrough = 2;
    public const uint NonDirectoryFile = 0x40;
    public const uint DeleteOnClose = 0x1000;
    public const uint FindDataBytes = 592;

    /// <summary>Results that come from the driver, never from a file system.</summary>
    public const NtStatus EndOfFile = (NtStatus)0xC0000011;
    public const NtStatus DeletePending = (NtStatus)0xC0000056;

    private const string Library = "dokan2.dll";
    private const int MaxFound = 1000;

    private static readonly Lazy<nint> s_library = new(Build);

    /// <summary>What NtCreateFile may be asked to do; the values are Windows'.</summary>
    public enum Disposition : uint
    {
        Supersede,
        Open,
        Create,
        OpenIf,
        Overwrite,
        OverwriteIf,
    }

    public readonly record struct Entry(string Name, uint Attributes, long Written, long Length);

    /// <summary>DokanNet and this class find the library from now on.</summary>
    public static void Load()
    {
        if (!s_library.IsValueCreated && s_library.Value != 0)
        {
            NativeLibrary.SetDllImportResolver(typeof(DokanNet.Dokan).Assembly, Resolve);
            NativeLibrary.SetDllImportResolver(typeof(DokanDriver).Assembly, Resolve);
        }
    }

    public static string Complaints => Marshal.PtrToStringUTF8(DrvComplaints())!;

    /// <summary>The driver gives the drive up, as when it was not answered.</summary>
    [LibraryImport(Library, EntryPoint = "DokanUnmount")]
    public static partial void Lose(ushort letter);

    /// <summary>Mounting fails the next time, as Dokan's library says it.</summary>
    [LibraryImport(Library, EntryPoint = "DrvRefuse")]
    public static partial void Refuse(int error);

    /// <summary>The driver's clock jumps; returns when the calls that have a thread have asked for more time.</summary>
    [LibraryImport(Library, EntryPoint = "DrvSkip")]
    public static partial void Skip(int millis);

    /// <summary>How many calls a thread of the library has fetched, or how many wait in the driver.</summary>
    [LibraryImport(Library, EntryPoint = "DrvCalls")]
    public static partial int Calls([MarshalAs(UnmanagedType.Bool)] bool fetched);

    [LibraryImport(Library, EntryPoint = "DrvOpenTargetDirectory", StringMarshalling = StringMarshalling.Utf16)]
    public static partial NtStatus OpenTargetDirectory(string target, out nint handle);

    [LibraryImport(Library, EntryPoint = "DrvFlush")]
    public static partial NtStatus Flush(nint handle);

    [LibraryImport(Library, EntryPoint = "DrvLock")]
    public static partial NtStatus Lock(nint handle, long offset, long length, LockOptions options);

    [LibraryImport(Library, EntryPoint = "DrvUnlock")]
    public static partial NtStatus Unlock(nint handle, long offset, long length);

    public static NtStatus Create(string path, uint access, Disposition disposition, out nint handle,
        uint share = ShareAll,
        uint options = 0, uint attributes = 0)
    {
        nint opened;
        int created;
        NtStatus status =
            (NtStatus)DrvCreate(path, access, attributes, share, (uint)disposition, options, &opened, &created);
        handle = opened;
        return status;
    }

    public static NtStatus ReadFile(nint handle, long offset, Span<byte> data, out int read, bool paging = false)
    {
        uint done;
        fixed (byte* to = data)
        {
            NtStatus status = (NtStatus)DrvRead(handle, to, (uint)data.Length, &done, offset, paging ? 1 : 0);
            read = (int)done;
            return status;
        }
    }

    /// <param name="offset">-1: at the end.</param>
    public static NtStatus WriteFile(nint handle, long offset, ReadOnlySpan<byte> data, bool paging = false)
    {
        uint done;
        fixed (byte* from = data)
        {
            return (NtStatus)DrvWrite(handle, from, (uint)data.Length, &done, offset, paging ? 1 : 0);
        }
    }

    public static NtStatus Details(nint handle, out Entry entry)
    {
        byte* data = stackalloc byte[52];
        var status = (NtStatus)DrvDetails(handle, data);
        entry = new Entry("", *(uint*)data, *(long*)(data + 20),
            ((long)*(uint*)(data + 32) << 32) | *(uint*)(data + 36));
        return status;
    }

    public static NtStatus SetBasic(nint handle, uint attributes, long written)
    {
        byte* data = stackalloc byte[28];
        new Span<byte>(data, 28).Clear();
        *(uint*)data = attributes;
        *(long*)(data + 20) = written;
        return (NtStatus)DrvSetBasic(handle, data);
    }

    public static NtStatus Find(nint handle, string pattern, out Entry[] entries)
    {
        byte[] found = new byte[FindDataBytes * MaxFound];
        int count;
        fixed (byte* to = found)
        {
            var status = (NtStatus)DrvFind(handle, pattern, to, MaxFound, &count);
            entries = new Entry[count];
            for (int i = 0; i < count; i++)
            {
                byte* at = to + (i * FindDataBytes);
                entries[i] = new Entry(new string((char*)(at + 44)), *(uint*)at, *(long*)(at + 20),
                    ((long)*(uint*)(at + 28) << 32) | *(uint*)(at + 32));
            }
            return status;
        }
    }

    public static NtStatus SetEnd(nint handle, long bytes) => (NtStatus)DrvSetEnd(handle, bytes);

    public static NtStatus SetDelete(nint handle, bool pending) => (NtStatus)DrvSetDelete(handle, pending ? 1 : 0);

    public static NtStatus Move(nint handle, string path, bool replace) =>
        (NtStatus)DrvMove(handle, path, replace ? 1 : 0);

    public static (string Label, string Type, uint Serial) Volume()
    {
        char* label = stackalloc char[260];
        char* type = stackalloc char[260];
        uint serial;
        Assert.Equal(0u, DrvVolume(label, 260, &serial, type, 260));
        return (new string(label), new string(type), serial);
    }

    public static (ulong Available, ulong Total) Space()
    {
        ulong available, total, free;
        Assert.Equal(0u, DrvSpace(&available, &total, &free));
        return (available, total);
    }

    [LibraryImport(Library, EntryPoint = "DrvCleanup")]
    public static partial void Cleanup(nint handle);

    /// <summary>Also cleans up if that was not done.</summary>
    [LibraryImport(Library, EntryPoint = "DrvClose")]
    public static partial void Close(nint handle);

    private static nint Resolve(string name, System.Reflection.Assembly assembly, DllImportSearchPath? path) =>
        name == Library ? s_library.Value : 0;

    private static nint Build()
    {
        string source = Path.Combine(AppContext.BaseDirectory, "dokan", "dokan2.c");
        string library = Path.Combine(Directory.CreateTempSubdirectory("bfs-dokan-").FullName, "libdokan2.so");
        var output = new StringBuilder();
        using var gcc = System.Diagnostics.Process.Start(new System.Diagnostics.ProcessStartInfo("gcc",
            ["-O1", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-fvisibility=hidden", "-o", library, source,
                "-lpthread"])
        { RedirectStandardError = true })!;
        output.Append(gcc.StandardError.ReadToEnd());
        gcc.WaitForExit();
        Assert.True(gcc.ExitCode == 0, output.ToString());
        nint loaded = NativeLibrary.Load(library);
        Directory.Delete(Path.GetDirectoryName(library)!, recursive: true);
        return loaded;
    }

    [LibraryImport(Library)]
    private static partial nint DrvComplaints();

    [LibraryImport(Library, StringMarshalling = StringMarshalling.Utf16)]
    private static partial uint DrvCreate(string name, uint access, uint attributes, uint share, uint disposition,
        uint options,
        nint* handle, int* created);

    [LibraryImport(Library)]
    private static partial uint DrvRead(nint handle, byte* data, uint bytes, uint* done, long offset, int paging);

    [LibraryImport(Library)]
    private static partial uint DrvWrite(nint handle, byte* data, uint bytes, uint* done, long offset, int paging);

    [LibraryImport(Library)]
    private static partial uint DrvDetails(nint handle, byte* details);

    [LibraryImport(Library)]
    private static partial uint DrvSetBasic(nint handle, byte* basic);

    [LibraryImport(Library, StringMarshalling = StringMarshalling.Utf16)]
    private static partial uint DrvFind(nint handle, string pattern, byte* to, int room, int* found);

    [LibraryImport(Library)]
    private static partial uint DrvSetEnd(nint handle, long bytes);

    [LibraryImport(Library)]
    private static partial uint DrvSetDelete(nint handle, int pending);

    [LibraryImport(Library, StringMarshalling = StringMarshalling.Utf16)]
    private static partial uint DrvMove(nint handle, string path, int replace);

    [LibraryImport(Library)]
    private static partial uint DrvSpace(ulong* available, ulong* total, ulong* free);

    [LibraryImport(Library)]
    private static partial uint DrvVolume(char* label, uint labelRoom, uint* serial, char* type, uint typeRoom);
}
