using BfsClient.FileSystem;
using BfsCore.FileProtocol;

namespace EarlierProgram;

/// <summary>Uses the drive without mounting it, through the types of the first release. Do not update it.</summary>
public static class EarlierFiles
{
    /// <returns>What a new file holds after the content was written to it, and its size.</returns>
    public static async Task<(byte[] Content, ulong Size)> WriteAndReadAsync(IInvoker invoker, byte[] content,
        Func<long> nowMicros, Action<TimeSpan, Action> after)
    {
        var root = new Caller(0, 0);
        var drive = new RemoteFileSystem(invoker, new FileSystemOptions(1000, Strict: false, Housekeeping: root),
            nowMicros, after);
        Check(await drive.StartAsync());
        Outcome<OpenFile> file = await drive.CreateAsync(root, FileHandle.Root, "a"u8, 0x1a4, OpenMode.ReadWrite);
        Check(file.Error);
        Check(await drive.WriteAsync(file.Value, 0, content, keepSetId: false));
        Check(await drive.FlushAsync(file.Value));
        byte[] read = new byte[content.Length + 1];
        int length = (await drive.ReadAsync(file.Value, 0, read, CallToken.Nobody)).Value;
        drive.Release(file.Value);
        return (read[..length], (await drive.LookupAsync(root, FileHandle.Root, "a"u8)).Value.SizeBytes);
    }

    private static void Check(Errno status)
    {
        if (status != Errno.Ok)
        {
            throw new IOException(status.ToString());
        }
    }
}
