namespace BfsCore.Hosting.KeyHolding;

/// <summary>The key holder is unreachable or has exited. The replica cannot run without it.</summary>
public sealed class KeyHolderException : IOException
{
    public KeyHolderException() { }
    public KeyHolderException(string message) : base(message) { }
    public KeyHolderException(string message, Exception inner) : base(message, inner) { }
}
