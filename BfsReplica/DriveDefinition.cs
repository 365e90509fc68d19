using BfsCore.Hosting;
using BfsDrive.Sessions;
using BfsReplica.ChunkStore;
using BfsReplica.FileService;
using BfsReplica.FileService.Diagnostics;

namespace BfsReplica;

/// <summary>The drive, as a replica's host runs it.</summary>
internal static class DriveDefinition
{
    public static ServiceDefinition Service { get; } = new(Name: null, config => new DriveService(config))
    {
        DescribePages = (region, start, pages) =>
            [.. PageOwners.Describe(region, start, pages).Select(owner => owner.ToString())],
        OpenParts = context =>
        {
            var drive = (DriveService)context.Service;
            return [context.Host.Own(new ChunkPart(context, drive)), new SessionAnswers(context, drive)];
        },
    };
}
