namespace BfsCore.Replication;

/// <summary>A host that saves the pages of a state transfer before it ends, so that they need no memory.</summary>
internal interface IPartialSaves
{
    /// <summary>Whether so much has been fetched that it should be saved.</summary>
    /// <param name="mayReplaceImage">A saved checkpoint may be given up for that, if memory runs short.</param>
    bool IsDue(bool mayReplaceImage);

    /// <summary>Starts to save the newest checkpoint, which is untrusted. Waits for the previous save first.</summary>
    void Save();
}
