namespace BfsSoak.Machines;

/// <summary>What a replica's state.meta says of its image.</summary>
internal enum ImageState
{
    /// <summary>The file is missing or damaged.</summary>
    Unknown,

    /// <summary>A step of a state transfer.</summary>
    Partial,

    /// <summary>A checkpoint.</summary>
    Whole,
}
