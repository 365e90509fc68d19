using System.Reflection;
using BfsCore;

namespace BfsTestKit.Determinism;

/// <summary>
/// Searches what a service can call for clocks, randomness, hash codes and the order of hash tables. Some of these
/// differ only between processes or from minute to minute, so that no test in one process would notice.
/// </summary>
internal static class ForbiddenCalls
{
    private const string Clock = "differs between replicas: the agreed time is in the context";
    private const string Chance = "differs between replicas: let the client choose, and send it in the operation";
    private const string Hash = "differs from process to process";
    private const string Order = "goes through a hash table, whose order nobody promises: sort, or allow it if no "
        + "result depends on it";
    private const string Surroundings = "differs between replicas";

    /// <summary>By declaring type, and by member; "*" for all members.</summary>
    private static readonly Dictionary<string, string> s_forbidden = new()
    {
        ["DateTime.get_Now"] = Clock,
        ["DateTime.get_UtcNow"] = Clock,
        ["DateTime.get_Today"] = Clock,
        ["DateTimeOffset.get_Now"] = Clock,
        ["DateTimeOffset.get_UtcNow"] = Clock,
        ["TimeProvider.*"] = Clock,
        ["Stopwatch.*"] = Clock,
        ["Environment.get_TickCount"] = Clock,
        ["Environment.get_TickCount64"] = Clock,
        ["Random.*"] = Chance,
        ["RandomNumberGenerator.*"] = Chance,
        ["Guid.NewGuid"] = Chance,
        ["Guid.CreateVersion7"] = Chance,
        ["Object.GetHashCode"] = Hash,
        ["String.GetHashCode"] = Hash,
        ["StringComparer.GetHashCode"] = Hash,
        ["EqualityComparer.GetHashCode"] = Hash,
        ["IEqualityComparer.GetHashCode"] = Hash,
        ["RuntimeHelpers.GetHashCode"] = Hash,
        ["HashCode.*"] = Hash,
        ["Environment.get_ProcessId"] = Surroundings,
        ["Environment.get_MachineName"] = Surroundings,
        ["Environment.GetEnvironmentVariable"] = Surroundings,
        ["File.*"] = Surroundings,
        ["Dictionary.GetEnumerator"] = Order,
        ["Dictionary.KeyCollection.GetEnumerator"] = Order,
        ["Dictionary.ValueCollection.GetEnumerator"] = Order,
        ["HashSet.GetEnumerator"] = Order,
        ["Hashtable.GetEnumerator"] = Order,
        ["ConcurrentDictionary.GetEnumerator"] = Order,
        ["ConcurrentDictionary.get_Keys"] = Order,
        ["ConcurrentDictionary.get_Values"] = Order,
        ["ImmutableDictionary.GetEnumerator"] = Order,
        ["ImmutableHashSet.GetEnumerator"] = Order,
    };

    /// <exception cref="ServiceMistakeException">It can call one of them.</exception>
    public static void Check(Type service, IReadOnlyCollection<string> allowed)
    {
        var seen = new HashSet<MethodBase>();
        var types = new HashSet<Type>();
        var next = new Queue<MethodBase>();
        AddType(service);
        while (next.TryDequeue(out MethodBase? method))
        {
            foreach (MethodBase called in CalledMethods.Of(method))
            {
                string name = NameOf(called);
                if (!IsOwn(called) && !allowed.Contains(Shown(name)) && WhyForbidden(name) is { } why)
                {
                    throw new ServiceMistakeException($"{Shown(NameOf(method))} calls {Shown(name)}, which {why}");
                }
                if (called.IsConstructor)
                {
                    AddType(called.DeclaringType!);
                }
                Add(called);
            }
        }

        void Add(MethodBase method)
        {
            if (IsOwn(method) && seen.Add(method))
            {
                next.Enqueue(method);
            }
        }

        // A holder of the object can call overrides of methods that other types declare.
        void AddType(Type type)
        {
            for (Type? own = type; own is not null && types.Add(own); own = own.BaseType)
            {
                const BindingFlags All = BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic
                    | BindingFlags.DeclaredOnly;
                foreach (MethodInfo method in own.GetMethods(All))
                {
                    if (method.IsVirtual
                        && method.Name is not (nameof(GetHashCode) or nameof(Equals) or nameof(ToString)))
                    {
                        Add(method);
                    }
                }
                Array.ForEach(own.GetConstructors(All), Add);
            }
        }
    }

    private static string? WhyForbidden(string name) => s_forbidden.GetValueOrDefault(name)
        ?? s_forbidden.GetValueOrDefault(name[..name.LastIndexOf('.')] + ".*");

    /// <summary>Not the library's, nor .NET's.</summary>
    private static bool IsOwn(MethodBase method)
    {
        string assembly = method.DeclaringType?.Assembly.GetName().Name ?? "System";
        return assembly != typeof(IService).Assembly.GetName().Name && assembly != "System"
            && !assembly.StartsWith("System.", StringComparison.Ordinal)
            && !assembly.StartsWith("Microsoft.", StringComparison.Ordinal);
    }

    private static string NameOf(MethodBase method)
    {
        string name = method.Name[(method.Name.LastIndexOf('.') + 1)..];
        for (Type? type = method.DeclaringType; type is not null; type = type.DeclaringType)
        {
            name = $"{type.Name.Split('`')[0]}.{name}";
        }
        return name;
    }

    /// <summary>As people write it.</summary>
    private static string Shown(string name) => name.Replace(".get_", ".", StringComparison.Ordinal);
}
