using BfsCore.Hosting;
using BfsCore.Membership;
using BfsReplica.Commands;
using BfsReplica.FileService;
using BfsReplica.FileService.Diagnostics;

if (args is [InspectionProgram.Verb or InspectionProgram.DecryptingVerb, ..])
{
    return InspectionProgram.Run(args);
}
if (args is [SuccessionOrder.Verb, var order])
{
    return SuccessionProgram.Run(order);
}
return ReplicaProgram.Run(args, new ServiceDefinition(Name: null, config => new DriveService(config))
{
    DescribePages = (region, start, pages) =>
        [.. PageOwners.Describe(region, start, pages).Select(owner => owner.ToString())],
});
