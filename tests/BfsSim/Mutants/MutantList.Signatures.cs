namespace BfsSim.Mutants;

/// <summary>BFT-PK: signatures and certificates.</summary>
public static partial class MutantList
{
    private const string CertificateFile = "BfsCore/Messages/Certificate.cs";

    private static readonly Mutant[] _signatures =
    [
        new("certificates", "a view-change counts only if it proves what it says", "§2.3.5",
            Engine("Views/ViewExit"), "!proofs.ProvesItsFacts(viewChange)", "proofs is null")
        {
            Test = "CertificateTests.A_stable_certificate_is_not_forged",
        },
        new("voter-twice", "2f different backups vouch for what prepared", "§2.3.1", CertificateFile,
            "&& replica.Value > before;", "&& replica.Value >= 0;")
        {
            Test = "CertificateTests.A_prepared_certificate_is_not_forged",
        },
        new("latest-certificate", "the certificate of the highest view decides", "§2.3.5",
            Engine("Views/NewViewRule"), "&& p.View.Value > view)", "&& view < 0)")
        {
            Test = "CertificatesRuleTests.The_certificate_of_the_highest_view_decides",
        },
        new("proof-in-log", "what proves a batch that prepared survives a restart", "pitfall 33",
            Engine("Core/WriteAheadLog"), "entry.Receipts : entry.Certificate);", "entry.Receipts : []);")
        {
            Stops = true,
        },
    ];
}
