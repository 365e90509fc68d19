using BfsCore;

namespace BfsTests.Library;

public sealed class OperationContextTests
{
    [Fact]
    public void An_operation_context_has_the_generation_of_its_client()
    {
        var client = new ClientId(Limits.FirstClientId);
        var rights = new ClientInfo(client, "second", default, false, []) { Generation = 1 };

        OperationContext context = new BfsCore.ExecutionContext(client, 1, ReadOnly: false) { Rights = rights };
        BfsCore.ExecutionContext back = context;

        Assert.Same(rights, context.Rights);
        Assert.Same(rights, back.Rights);
    }
}
