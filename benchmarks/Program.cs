using BfsBench;

return BenchProgram.Run(args, protocolParts:
    [(_, _) => throw new BenchException("another program has the protocols: ./bfs bench protocols") { ExitCode = 2 }]);
