namespace BfsCore.State;

/// <summary>Abandons a read-only execution that would wait for the disk; see <see cref="PageLoader"/>.</summary>
internal sealed class ColdPageException : Exception;
