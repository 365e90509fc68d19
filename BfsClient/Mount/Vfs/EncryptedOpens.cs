using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Opens and creates files, and gives encrypted ones their keys. Without those it fails with ENOKEY.</summary>
internal sealed class EncryptedOpens(IEntropy entropy, KeyTable keys, StoredNames stored, EncryptedNames names,
    PinnedRoots pins, TrashGuard trash, OpenFiles files, OpenOperations opens)
{
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Outcome<OpenFile>> OpenAsync(Credentials cred, FileHandle file, OpenMode mode,
        CallToken? call)
    {
        if ((mode & (OpenMode.Write | OpenMode.ReadWrite)) != 0
            && await pins.CheckAsync(cred, file) is not Errno.Ok and var refusal)
        {
            return refusal;
        }
        // Check for the key first, so that an open that fails does not truncate the file.
        if ((mode & OpenMode.Truncate) != 0
            && await keys.GetAsync(cred, file, isCurrent: false, call) is { Value: { Mark.Exists: true, Keys: null } })
        {
            return Errno.ENOKEY;
        }
        return await AddKeysAsync(await opens.OpenAsync(cred, file, mode, call), call);
    }

    public ValueTask<Outcome<OpenFile>> CreateAsync(Caller caller, Credentials cred, FileHandle parent, byte[] name,
        uint mode, OpenMode openMode) => stored.UseAsync(cred, parent, name, adds: true, caller.Call, async place =>
        {
            Errno status = trash.CheckNew(place) is not Errno.Ok and var refusal ? refusal
                : await pins.CheckNewFileAsync(cred, parent, place.Name);
            if (status != Errno.Ok)
            {
                return status;
            }
            CreateMutation create = new(FileOp.Create, cred, parent, place.Name, mode,
                mayExist: (openMode & OpenMode.Exclusive) == 0)
            {
                Salt = names.NewSalt(place.Mark),
            };
            return await AddKeysAsync(await opens.CreateAsync(caller, create, openMode), place.Mark, caller.Call);
        });

    public async ValueTask<Outcome<OpenFile>> CreateUnnamedAsync(Caller caller, Credentials cred, FileHandle parent,
        uint mode, OpenMode openMode)
    {
        if (await pins.CheckAsync(cred, parent) is not Errno.Ok and var refusal)
        {
            return refusal;
        }
        for (bool isRetry = false; ; isRetry = true)
        {
            Outcome<FileKeys> known = await keys.GetAsync(cred, parent, isCurrent: isRetry, caller.Call);
            if (known.Failed || known.Value is { Mark.Exists: true, Keys: null })
            {
                return known.Failed ? known.Error : Errno.ENOKEY;
            }
            byte[] salt = names.NewSalt(known.Value.Mark) is { } random ? BitConverter.GetBytes(random) : [];
            OpaqueMutation create = new(FileOp.CreateUnnamed, cred, parent, [.. BitConverter.GetBytes(mode), .. salt]);
            Outcome<OpenFile> created = await opens.CreateAsync(caller, create, openMode);
            if (created.Error != Errno.ENOKEY || isRetry)
            {
                return await AddKeysAsync(created, known.Value.Mark, caller.Call);
            }
        }
    }

    /// <summary>Opens a file, with its keys, for an internal operation. Skips the checks of an ordinary open.</summary>
    public ValueTask<Outcome<OpenFile>> BorrowAsync(in Credentials cred, FileHandle file, in EncryptionMark mark,
        CallToken? call)
    {
        OpenFile open = files.Add(cred, file, OpenMode.Read);
        open.Mark = mark;
        return mark.Exists ? AddKeysAsync(open, call) : new(open);
    }

    private ValueTask<Outcome<OpenFile>> AddKeysAsync(in Outcome<OpenFile> created, in EncryptionMark directory,
        CallToken? call)
    {
        if (!created.Failed && directory.Exists && !created.Value.Mark.SharesKeysWith(directory))
        {
            // The file is not under its directory's keys, so the program might write plaintext to it.
            files.Release(created.Value);
            return new(Errno.EIO);
        }
        return AddKeysAsync(created, call);
    }

    private ValueTask<Outcome<OpenFile>> AddKeysAsync(in Outcome<OpenFile> opened, CallToken? call) =>
        opened.Failed || !opened.Value.Mark.Exists ? new(opened) : AddKeysAsync(opened.Value, call);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<OpenFile>> AddKeysAsync(OpenFile file, CallToken? call)
    {
        Outcome<FileKeys> known = await keys.GetAsync(file.Opener, file.Handle, file.Mark, call);
        if (known.Value is not { Tree: { } tree, Keys: { } chain })
        {
            files.Release(file);
            return known.Failed ? known.Error : Errno.ENOKEY;
        }
        file.Inode.Encrypted ??= new EncryptedFile(file.Handle, file.Mark.Salt, tree, chain, entropy);
        return file;
    }
}
