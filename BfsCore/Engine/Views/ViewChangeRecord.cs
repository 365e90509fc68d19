using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsCore.Engine.Views;

/// <summary>
/// The last VIEW-CHANGE of one replica, and the acknowledgments for that replica in the current view.
/// </summary>
internal sealed class ViewChangeRecord(int n)
{
    public byte[] Message { get; private set; } = [];
    public View View { get; private set; }
    public Digest Identity { get; private set; }
    public bool Authentic { get; private set; }
    public ViewChangeFacts? Facts { get; private set; }
    public VoteSet Acks { get; } = new(n);

    public bool IsFor(View view) => Authentic && View == view;

    public void Set(in ViewChange parsed, byte[] message, bool authentic = true) =>
        (Message, View, Identity, Authentic, Facts) =
            (message, parsed.View, parsed.Identity, authentic, ViewChangeFacts.From(parsed));

    /// <summary>It is no longer sent, and counts for no view.</summary>
    public void Withdraw() => (View, Message) = (default, []);

    public void Clear()
    {
        (Message, View, Identity, Authentic, Facts) = ([], default, default, false, null);
        Acks.Clear();
    }
}
