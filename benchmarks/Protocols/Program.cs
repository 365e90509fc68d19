using BfsBench;
using BfsBench.Protocols;

return BenchProgram.Run(args, [ProtocolBenchmark.Count, ProtocolBenchmark.Time], ProtocolCluster.ServeCommand());
