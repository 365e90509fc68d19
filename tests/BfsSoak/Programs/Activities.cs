namespace BfsSoak.Programs;

/// <summary>
/// What one program does in one round. The writers of a block exclude each other by a lock, or it has only one; so the
/// manual says what each read must return.
/// </summary>
internal sealed class Activities
{
    private readonly Workspace _space;
    private readonly LockActivities _locks;
    private readonly FileActivities _files;
    private readonly NameActivities _names;
    private readonly HomeActivities _home;

    public Activities(Recorder recorder, Inbox inbox, Order order, Random random)
    {
        _space = new Workspace(recorder, order.Directory, order.Slot, random);
        (_locks, _files, _names) = (new(_space, inbox), new(_space), new(_space));
        _home = new HomeActivities(_space, _locks);
    }

    public string Directory => _space.Directory;

    public void Prepare()
    {
        _space.MakeDirectory("");
        _locks.Prepare();
        _files.Prepare();
        _names.Prepare();
        _space.Recorder.SyncDirectory(Directory);
    }

    public void PerformOne(Order order)
    {
        Action<int> perform = _space.OneOf(order.Activities.Members()) switch
        {
            Activity.Flock => _ => _locks.Flock(),
            Activity.Pages => _ => _locks.Pages(),
            Activity.Records => _ => _locks.Records(),
            Activity.Fresh => _locks.Fresh,
            Activity.Peek => _ => _locks.Peek(),
            Activity.Share => _files.Share,
            Activity.Append => _files.Append,
            Activity.Links => _ => _files.Links(),
            Activity.Remove => _ => _files.Remove(),
            Activity.Replace => _ => _names.Replace(),
            Activity.Swap => _ => _names.Swap(),
            Activity.Home => _ => _home.Work(order.VisitMillis),
            _ => throw new ArgumentOutOfRangeException(nameof(order)),
        };
        perform(order.Generation);
    }

    public void CloseAll()
    {
        while (_space.Recorder.Open is [Descriptor file, ..])
        {
            _files.UseIfPrivate(file);
            _names.ReadIfReplaced(file);
            file.Close();
        }
    }
}
