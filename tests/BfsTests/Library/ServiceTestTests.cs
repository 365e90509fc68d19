using System.Buffers.Binary;
using BfsCore;
using BfsSim.Services;
using BfsTestKit;

namespace BfsTests.Library;

/// <summary>The test kit finds mistakes that were planted in a service, and none in right ones.</summary>
public sealed class ServiceTestTests
{
    private const byte Done = 0, Refused = 1;

    private static readonly ServiceTestOptions s_options = new()
    {
        IsRefusal = result => result.Length > 0 && result.Span[0] == Refused,
        Seeds = 5,
    };

    [Fact]
    public void A_right_service_passes() => ServiceTest.Run(() => new Accounts(), Accounts.Draw, s_options);

    [Fact]
    public void Crash_only_clusters_pass_a_right_service_and_notice_state_outside_the_region()
    {
        ServiceTestOptions options = s_options with { Tolerates = FaultModel.Crashes, Operations = 0 };
        ServiceTest.Run(() => new Accounts(), Accounts.Draw, options);

        ServiceMistakeException mistake = Assert.Throws<ServiceMistakeException>(
            () => ServiceTest.Run(() => new WithField(), Accounts.Draw, options with { Seeds = 20 }));
        Assert.Contains("crash and lose files", mistake.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void The_simulators_service_passes() => ServiceTest.Run(() => new KeyValueService(),
        random => [(byte)"gpa"[random.Next(3)], 1, (byte)random.Next(5), .. new byte[random.Next(10)]],
        s_options with { IsRefusal = result => result.Span[0] == KeyValueService.Refused });

    [Theory]
    [InlineData(typeof(WithClock), "DateTime.UtcNow")]
    [InlineData(typeof(WithHashCode), "GetHashCode")]
    [InlineData(typeof(WithHashOrder), "HashSet.GetEnumerator")]
    [InlineData(typeof(WithField), "has a part in it, such as a field")]
    [InlineData(typeof(WithStaleCache), "StateReplaced was called")]
    [InlineData(typeof(WritingRead), "IsReadOnly says that it changes nothing")]
    [InlineData(typeof(WithHalfATransfer), "half of it was done")]
    [InlineData(typeof(WithHalfAnException), "half of it was done")]
    public void A_planted_mistake_is_found_and_named(Type service, string named)
    {
        ServiceMistakeException mistake = Assert.Throws<ServiceMistakeException>(
            () => ServiceTest.Run(() => (IService)Activator.CreateInstance(service)!, Accounts.Draw, s_options));
        Assert.Contains(named, mistake.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_harmless_use_of_hash_order_is_no_mistake() =>
        ServiceTest.Run(() => new WithHarmlessOrder(), Accounts.Draw,
            s_options with { Allowed = ["HashSet.GetEnumerator"], Seeds = 1 });

    /// <summary>The simulator alone finds what the other checks are for, as it shows in what clients see.</summary>
    [Fact]
    public void Clients_in_the_simulator_notice_state_outside_the_region()
    {
        ServiceMistakeException mistake = Assert.Throws<ServiceMistakeException>(
            () => ServiceTest.Run(() => new WithField(), Accounts.Draw, new ServiceTestOptions { Operations = 0 }));
        Assert.Contains("FirstSeed = ", mistake.Message, StringComparison.Ordinal);
    }

    /// <summary>
    /// Money in sixteen accounts: 'd' puts some into one, 't' moves some to another, 'b' tells what one has.
    /// </summary>
    private class Accounts : ReplicatedService
    {
        protected const int Count = 16;

        public static byte[] Draw(Random random) => random.Next(3) switch
        {
            0 => [(byte)'d', (byte)random.Next(Count), (byte)random.Next(1, 100)],
            1 => [(byte)'t', (byte)random.Next(Count), (byte)random.Next(1, 100), (byte)random.Next(Count + 4)],
            _ => [(byte)'b', (byte)random.Next(Count)],
        };

        protected override bool IsReadOnly(ReadOnlySpan<byte> operation) => operation is [(byte)'b', ..];

        protected override int Execute(in OperationContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            result[0] = Refused;
            if (operation.Length < 2 || operation[1] >= Count)
            {
                return 1;
            }
            switch (operation[0])
            {
                case (byte)'d' when operation.Length == 3:
                    Balance(operation[1]) += operation[2];
                    break;
                case (byte)'t' when operation.Length == 4:
                    if (!Transfer(operation[1], operation[2], operation[3]))
                    {
                        return 1;
                    }
                    break;
                case (byte)'b' when operation.Length == 2:
                    break;
                default:
                    return 1;
            }
            result[0] = Done;
            BinaryPrimitives.WriteInt64LittleEndian(result[1..], Answer(operation));
            return 1 + sizeof(long);
        }

        protected ref long Balance(int account) => ref State.Modify<long>(account * sizeof(long));

        protected virtual long Answer(ReadOnlySpan<byte> operation) => State.Get<long>(operation[1] * sizeof(long));

        protected virtual bool Transfer(int from, int amount, int to)
        {
            if (to >= Count || State.Get<long>(from * sizeof(long)) < amount)
            {
                return false;
            }
            Balance(from) -= amount;
            Balance(to) += amount;
            return true;
        }
    }

    private sealed class WithClock : Accounts
    {
        protected override long Answer(ReadOnlySpan<byte> operation) =>
            base.Answer(operation) + (DateTime.UtcNow.Year == 1970 ? 1 : 0);
    }

    private sealed class WithHashCode : Accounts
    {
        protected override long Answer(ReadOnlySpan<byte> operation) => $"account {operation[1]}".GetHashCode();
    }

    private sealed class WithHashOrder : Accounts
    {
        protected override long Answer(ReadOnlySpan<byte> operation)
        {
            long answer = 0;
            foreach (string name in new HashSet<string> { "one", "two", $"{operation[1]}" })
            {
                answer = (answer * 31) + name.Length;
            }
            return answer;
        }
    }

    private sealed class WithHarmlessOrder : Accounts
    {
        protected override long Answer(ReadOnlySpan<byte> operation)
        {
            long sum = 0;
            foreach (int number in new HashSet<int> { 1, 2, operation[1] })
            {
                sum += number;
            }
            return sum;
        }
    }

    private sealed class WithField : Accounts
    {
        private long _operations;

        protected override long Answer(ReadOnlySpan<byte> operation) =>
            operation[0] == 'b' ? _operations : _operations++;
    }

    /// <summary>
    /// A cache that is filled when the state is opened, kept right, and not dropped after a rollback.
    /// </summary>
    private sealed class WithStaleCache : Accounts
    {
        private long _sum;

        protected override void Opened()
        {
            for (int i = 0; i < Count; i++)
            {
                _sum += State.Get<long>(i * sizeof(long));
            }
        }

        protected override long Answer(ReadOnlySpan<byte> operation) =>
            operation[0] == 'd' ? _sum += operation[2] : _sum;
    }

    private sealed class WritingRead : Accounts
    {
        protected override long Answer(ReadOnlySpan<byte> operation) =>
            operation[0] == 'b' ? ++Balance(Count) : base.Answer(operation);
    }

    private sealed class WithHalfATransfer : Accounts
    {
        protected override bool Transfer(int from, int amount, int to)
        {
            Balance(from) -= amount;
            if (to >= Count)
            {
                return false;
            }
            Balance(to) += amount;
            return true;
        }
    }

    private sealed class WithHalfAnException : Accounts
    {
        protected override bool Transfer(int from, int amount, int to)
        {
            Balance(from) -= amount;
            Balance(to < Count ? to : throw new ArgumentOutOfRangeException(nameof(to))) += amount;
            return true;
        }
    }
}
