namespace BfsCore.Host;

/// <summary>Checks the data that a service keeps in numbered slots outside the image. Work counts in pages.</summary>
internal interface IFragmentScrubber
{
    /// <summary>An estimate.</summary>
    long PagesInPass { get; }

    /// <summary>Counts the messages of users that bypass the engine. Scrubbing yields to that traffic.</summary>
    long UserMessages { get; }

    /// <summary>False also while the state is not whole.</summary>
    bool HasSlotsFrom(uint slot);

    /// <summary>Checks consecutive slots until they add up to the given number of pages, or none is left.</summary>
    /// <param name="ended">Gets the first slot that was not checked, and the pages of those that were.</param>
    void Check(uint first, int pages, Action<uint, int> ended);
}
