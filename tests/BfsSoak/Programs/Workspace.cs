namespace BfsSoak.Programs;

/// <summary>What the activities of one program share in a round: names, versions, choices and descriptors.</summary>
internal sealed class Workspace(Recorder recorder, string directory, int slot, Random random)
{
    private int _versions;

    public Recorder Recorder => recorder;

    public string Directory => directory;

    public int Slot => slot;

    public Random Random => random;

    /// <summary>A number that no other write of the round has. Its last two digits are the slot.</summary>
    public int NextVersion() => (++_versions * 100) + slot;

    /// <summary>The path from the mount point.</summary>
    public string NameOf(string name) => $"{directory}/{name}";

    public string PathOf(string name) => recorder.PathOf(NameOf(name));

    public bool OneIn(int times) => random.Next(times) == 0;

    public T OneOf<T>(params T[] choices) => choices[random.Next(choices.Length)];

    public void MakeDirectory(string name)
    {
        recorder.Subject = NameOf(name);
        Posix.EnsureDirectory(PathOf(name));
    }

    public void MakeFile(string name, int blocks)
    {
        Descriptor file = recorder.OpenFile(NameOf(name), Posix.WriteOnly | Posix.Create);
        file.Write(0, blocks, NextVersion());
        file.Close();
    }

    /// <summary>The open descriptors whose files' names begin like this, oldest first.</summary>
    public Descriptor[] OpenLike(string prefix) =>
        [.. recorder.Open.Where(file => file.Subject.StartsWith(NameOf(prefix), StringComparison.Ordinal))];

    /// <summary>The descriptor that was kept for a file, or a new one.</summary>
    public Descriptor Kept(string name, int flags = Posix.ReadWrite) =>
        recorder.Open.FirstOrDefault(file => file.Subject == NameOf(name)) ?? recorder.OpenFile(NameOf(name), flags);

    /// <summary>The same for a file that the first program to come creates. Earlier generations are closed.</summary>
    public Descriptor Kept(string prefix, int generation, int flags)
    {
        string name = $"{prefix}-{generation}";
        Array.ForEach([.. OpenLike($"{prefix}-").Where(file => file.Subject != NameOf(name))], file => file.Close());
        return Kept(name, flags | Posix.Create);
    }
}
