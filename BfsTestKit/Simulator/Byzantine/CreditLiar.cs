using BfsCore;
using BfsCore.Messages;

namespace BfsSim.Byzantine;

/// <summary>Tells each replica another credit: none, any amount, or one for batches that do not exist.</summary>
internal sealed class CreditLiar(FaultyReplica self) : ISendStrategy
{
    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        if (Credit.TryParse(message, self.Format, out Credit credit))
        {
            var seq = new SeqNum(self.Random.Choose(credit.Seq.Value, credit.Seq.Value, 0, credit.Seq.Value + 1000));
            int bytes = self.Random.Choose(int.MinValue, int.MinValue, 0, int.MaxValue);
            var lie = new byte[message.Length];
            Credit.Write(lie, self.Format, seq, credit.Serial, bytes, credit.Replica);
            self.Count(this);
            message = self.Seal(lie);
        }
        send(message);
    }
}
