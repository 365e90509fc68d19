using BfsCore.Engine.Core;
using BfsCore.State;
using BfsCore.Storage.Image;

namespace BfsCore.Host;

/// <summary>Saves the steps of a state transfer like checkpoints, through the journal.</summary>
internal sealed class PartialSaves(StateSaver saver, StateFile file) : IPartialSaves
{
    /// <summary>16 MB. Larger steps are hardly faster, and the memory should not depend on the state's size.</summary>
    private const long MaxPages = 4096;

    public long MaxStepPages => Math.Min(MaxPages, saver.Space.SaveThresholdBytes / PagedState.PageBytes);

    public bool CanSave => !file.IsSaving && saver.IsTimeToTry;

    public int Failures => saver.Failures;

    /// <summary>The first retry may succeed, because the transfer frees pages before it.</summary>
    public bool ContinuesInMemory => saver.Failures > 1 && saver.FitsInMemory;

    public void Save() => saver.Try(() => saver.Begin(file.State.LastCheckpoint, idleSince: null));
}
