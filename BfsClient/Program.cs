using BfsClient.Commands;
using BfsClient.Commands.Terminal;

if (OperatingSystem.IsWindows())
{
    // Its consoles begin with a character set that has no names but those of one region.
    Console.OutputEncoding = System.Text.Encoding.UTF8;
}
return CommandTree.Run(RawPath.OfArguments(args), Console.Out, error: null);
