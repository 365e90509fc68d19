using BfsCore.Hosting;
using BfsCore.Membership;
using BfsReplica;
using BfsReplica.Commands;

if (args is [InspectionProgram.Verb or InspectionProgram.DecryptingVerb, ..])
{
    return InspectionProgram.Run(args);
}
if (args is [SuccessionOrder.Verb, var order])
{
    return SuccessionProgram.Run(order);
}
return ReplicaProgram.Run(args, DriveDefinition.Service);
