namespace BfsCore.Model.Configuration;

/// <summary>What the fault models are called in the cluster file, in options and in JSON.</summary>
internal static class FaultModels
{
    public const string Byzantine = "byzantine";
    public const string Crashes = "crashes";

    public static string Name(this FaultModel model) => model == FaultModel.Crashes ? Crashes : Byzantine;

    /// <returns>Null for any other text.</returns>
    public static FaultModel? Parse(string name) => name switch
    {
        Byzantine => FaultModel.Byzantine,
        Crashes => FaultModel.Crashes,
        _ => null,
    };

    /// <summary>The size of a cluster that tolerates one fault.</summary>
    public static int MinReplicas(this FaultModel model) => model == FaultModel.Crashes ? 3 : 4;
}
