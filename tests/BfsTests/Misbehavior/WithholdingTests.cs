using BfsDrive.Chunks.Client;

namespace BfsTests.Misbehavior;

public sealed class WithholdingTests
{
    /// <param name="events">Avoided again while it is up (u) or down (d); an answer, however late (a).</param>
    [Theory]
    [InlineData("uuuu", 2)]
    [InlineData("uduuduu", 0)]
    [InlineData("uuauuauu", 0)]
    public void Only_a_replica_that_is_up_and_never_answers_is_accused(string events, int accusations)
    {
        (bool isUp, List<int> accused) = (true, []);
        var watch = new WithholdingWatch(4, (_, _) => isUp, accused.Add);
        foreach (char happened in events)
        {
            isUp = happened != 'd';
            Action<int> tell = happened == 'a' ? watch.OnAnswer : watch.OnAvoidedAgain;
            tell(2);
        }
        Assert.Equal(Enumerable.Repeat(2, accusations), accused);
    }
}
