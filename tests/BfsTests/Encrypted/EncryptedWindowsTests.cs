using BfsClient.Mount.Vfs;
using BfsClient.Mount.Windows;
using BfsCore.Crypto;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsSim;
using BfsTests.Windows;

namespace BfsTests.Encrypted;

/// <summary>The front end for Windows on an encrypted drive.</summary>
public sealed class EncryptedWindowsTests
{
    [Fact]
    public void Windows_and_Linux_share_the_files_of_an_encrypted_drive()
    {
        using KeySigner own = RecoveryKey.Generate(new SimRandom(1)).CreatePair();
        using KeySigner recovery = RecoveryKey.Generate(new SimRandom(2)).CreatePair();
        using WindowsDrive drive = new(key: new ClientKey(own.PublicKey, own));
        drive.Client.Drive.SetClient(0, own.PublicKey);
        Assert.Equal(Errno.Ok, drive.OnLinux((files, _) =>
            files.Keyrings.EnableAsync(EncryptedDrive.Root, FileHandle.Root, recovery.PublicKey, call: null)));
        drive.Client.Turn(afterMicros: 2_000_000);
        string text = new('x', 10_000), name = new('n', 255);

        drive.MakeOnLinux("Linux.txt", "one");
        drive.Write(@"\temporary", text);
        Assert.Equal(NtStatus.Success, drive.Move(@"\temporary", @"\" + name));

        Assert.Equal("one", drive.Read(@"\LINUX.TXT"));
        Assert.Equal(text, drive.ReadOnLinux(name));
        byte[] stored = drive.Client.Client.Succeed(Ops.Read(drive.LookupOnLinux(name).Handle, 0, 4096));
        Assert.Equal((1, -1), (FileCipher.KeyOf(stored), stored.AsSpan().IndexOf("xxxxxxxx"u8)));
        Assert.Equal(NtStatus.Success, drive.Delete(@"\linux.txt"));
        Assert.Equal([name], drive.Names(@"\"));
    }
}
