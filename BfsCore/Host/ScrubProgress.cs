namespace BfsCore.Host;

/// <summary>How far scrubbing has come. Times are UTC.</summary>
/// <param name="PagesChecked">In this pass.</param>
/// <param name="PagesInPass">An estimate; at least <paramref name="PagesChecked"/>.</param>
/// <param name="Began">The start of this pass; null if it is unknown.</param>
/// <param name="LastBegan">
/// The start of the last complete pass, null if there was none: every page has been checked or written since.
/// </param>
/// <param name="LastCompleted">The end of that pass.</param>
/// <param name="IsFullSpeed">An operator has asked for this pass, so it is not paced.</param>
internal readonly record struct ScrubProgress(long PagesChecked, long PagesInPass, DateTime? Began,
    DateTime? LastBegan, DateTime? LastCompleted, bool IsFullSpeed);
