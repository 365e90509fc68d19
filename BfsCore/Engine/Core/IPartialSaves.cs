namespace BfsCore.Engine.Core;

/// <summary>The host's part in a state transfer that goes to the disk as it arrives.</summary>
internal interface IPartialSaves
{
    /// <summary>The most pages that one save should hold.</summary>
    long MaxStepPages { get; }

    /// <summary>No save is in progress, and none has just failed.</summary>
    bool CanSave { get; }

    /// <summary>How many saves have failed since the last that succeeded.</summary>
    int Failures { get; }

    /// <summary>The disk stays full, and the memory has room for more.</summary>
    bool ContinuesInMemory { get; }

    /// <summary>
    /// Begins to save the partial state in the background. The engine gets a tick when that has ended.
    /// </summary>
    void Save();
}
