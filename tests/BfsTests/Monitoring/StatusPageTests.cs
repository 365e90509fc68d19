using System.Net;
using System.Text;
using BfsClient.Dashboard;
using BfsClient.Mount.Statistics;
using BfsCore.Net.Calls;

namespace BfsTests.Monitoring;

/// <summary>The page as the server writes it, and /health.</summary>
public sealed class StatusPageTests
{
    [Fact]
    public void Names_and_messages_are_text()
    {
        string page = StatusPage.Write(Samples.After(10).Without(3));
        Assert.Contains(@"<td data-name=""name"">&lt;img src=x onerror=alert(1)&gt;&quot;&#39;\\012</td>", page,
            StringComparison.Ordinal);
        Assert.DoesNotContain("<img", page, StringComparison.Ordinal);
    }

    [Fact]
    public void The_page_says_why_a_call_waits_but_names_no_file()
    {
        MonitoringSample sample = Samples.After(10);
        var call = new WaitingCall("lock", 7, 5, 12_000_000, WaitCause.Lock, "client 1025 holds a lock on /salaries");
        string page = StatusPage.Write(sample with { Mounts = [sample.Mounts[0] with { Waiting = [call] }] });
        Assert.DoesNotContain("salaries", page, StringComparison.Ordinal);
        Assert.Contains(">2; lock has waited 12.0 s, now for a lock<", page, StringComparison.Ordinal);
    }

    [Fact]
    public void Confirmed_misbehavior_is_apart_from_claims()
    {
        string page = StatusPage.Write(Samples.After(10));
        Assert.Matches(">2</td><td[^>]*>confirmed</td><td[^>]*>wrong answer</td><td[^>]*>14<", page);
        Assert.Matches(">1</td><td[^>]*>only claimed</td><td[^>]*>bad result</td><td[^>]*>3<", page);
    }

    [Theory]
    [InlineData(long.MinValue)]
    [InlineData(long.MaxValue)]
    public void A_replica_that_lies_does_not_change_the_usage(long number) => Assert.Matches(
        ">space</td><td[^>]*>256 MiB</td><td[^>]*>1 GiB</td><td[^>]*>25.0 %<",
        StatusPage.Write(Samples.After(10).WithLiar(0, number)));

    [Theory]
    [InlineData(4_280_000, "4.3 s")]
    [InlineData(119_000_000, "119.0 s")]
    [InlineData(485_000_000, "8 min")]
    [InlineData(108_000_000_000, "30 h")]
    [InlineData(432_000_000_000, "5 days")]
    public void Times_are_in_units_that_people_read_at_once(long micros, string text)
    {
        string page = StatusPage.Write(Samples.After(10)
            .With(0, new MonitorAnswer { UptimeMicros = micros, ViewChanges = 1, ViewChangeAgoMicros = micros }, null));
        Assert.Contains($"<td data-name=\"uptime\">{text}</td>", page, StringComparison.Ordinal);
        Assert.Contains($", {text} ago, because ", page, StringComparison.Ordinal);
    }

    [Fact]
    public void Health_is_one_line_with_the_failing_checks()
    {
        HttpReply reply = MonitoringServer.Health(Samples.After(10).Without(3));
        Assert.Equal(HttpStatusCode.OK, reply.Code);
        Assert.Matches(
            @"\A3 of 4 replicas can be reached.*replica 3 does not answer: .*bfs replica start 3.* \[replicas\].*\n\z",
            Encoding.UTF8.GetString(reply.Body));
        Assert.Equal(HttpStatusCode.ServiceUnavailable,
            MonitoringServer.Health(Samples.After(10).Without(3).Without(0)).Code);
    }
}
