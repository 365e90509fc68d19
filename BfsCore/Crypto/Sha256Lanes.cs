using System.Runtime.InteropServices;
using System.Runtime.Intrinsics;
using System.Runtime.Intrinsics.X86;
using BfsCore.Model;
using Words = System.Runtime.Intrinsics.Vector512<uint>;

namespace BfsCore.Crypto;

/// <summary>
/// Multi-buffer SHA-256 (FIPS 180-4) of up to 16 messages of equal length: each 32-bit lane of a 512-bit vector hashes
/// one message. Each round depends on the previous one, so a single message leaves most of the processor idle, even
/// with the SHA extensions. The results equal those of <see cref="System.Security.Cryptography.SHA256"/>.
/// </summary>
/// <remarks>
/// With pages of 4 KB the lanes are about three times as fast as the instructions for SHA-256 (Zen 5). They take hardly
/// less time for fewer messages.
/// <para>
/// The rounds need the same word of all messages in one vector, while a load brings 16 words of one message: 16 vectors
/// have to be transposed. A word's place is eight bits, four for the vector and four for the lane; interleaving vectors
/// i and i+8, for every i, rotates them by one, and four times that exchange vector and lane. It takes 64 instructions,
/// as many as there are rounds, and each is done in a round of the block before, where it costs next to nothing; on its
/// own the transposition took a third of the time.
/// </para>
/// </remarks>
internal static class Sha256Lanes
{
    /// <summary>Most messages at once.</summary>
    public const int Lanes = 16;

    public const int MaxMessageBytes = 64 * 1024;

    private const int BlockBytes = 64;
    private const int BlockWords = 16;
    private const int Rounds = 64;
    private const int StateWords = 8;

    /// <summary>How far messages are prefetched, into L2: in L1 the lanes compete for one set.</summary>
    private const int Ahead = 2 * BlockBytes;

    /// <summary>
    /// Also where .NET avoids 512-bit vectors because they lower the clock rate. Those processors lack the SHA
    /// extensions, and gain the most.
    /// </summary>
    public static bool IsSupported => Avx512F.IsSupported && Avx512BW.IsSupported;

    /// <summary>K, the constants of the rounds (§4.2.2).</summary>
    private static ReadOnlySpan<uint> RoundConstants =>
    [
        0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
        0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
        0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
        0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
        0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
        0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
        0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
        0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
    ];

    /// <summary>H(0), the state before the first block (§5.3.3).</summary>
    private static ReadOnlySpan<uint> InitialState =>
        [0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19];

    /// <summary>
    /// The digests of the messages that lie at these distances, bytes, from <paramref name="origin"/>.
    /// </summary>
    /// <param name="origin">Where distances are counted from.</param>
    /// <param name="offsets">1 to 16 of them.</param>
    /// <param name="messageBytes">How long every message is: whole blocks of 64 bytes.</param>
    /// <param name="digests">One for each message.</param>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public static unsafe void Hash(ref readonly byte origin, ReadOnlySpan<nint> offsets, int messageBytes,
        Span<Digest> digests)
    {
        BfsAssert.That(offsets.Length is > 0 and <= Lanes && digests.Length == offsets.Length);
        BfsAssert.That(messageBytes is >= 0 and <= MaxMessageBytes && messageBytes % BlockBytes == 0);
        // Vectors that straddle cache lines would cost a tenth.
        byte* memory = stackalloc byte[(BlockWords + Rounds + StateWords + 1) * BlockBytes];
        var aligned = (Words*)(((nint)memory + BlockBytes - 1) & -BlockBytes);
        Words* schedule = aligned, mixed = schedule + BlockWords, state = mixed + Rounds;
        Words padding = Words.Zero.WithElement(0, 0x80000000).WithElement(BlockWords - 1, (uint)messageBytes * 8);
        for (int position = 0; position <= messageBytes + BlockBytes; position += BlockBytes)
        {
            for (int lane = 0; lane < Lanes; lane++)
            {
                nint offset = offsets[Math.Min(lane, offsets.Length - 1)] + position;
                // The hardware prefetcher tracks fewer streams than there are lanes.
                Sse.Prefetch1(
                    Unsafe.AsPointer(ref Unsafe.AddByteOffset(ref Unsafe.AsRef(in origin), offset + Ahead)));
                mixed[lane] = position >= messageBytes ? padding
                    : SwapBytes(Vector512.LoadUnsafe(ref Unsafe.AddByteOffset(ref Unsafe.AsRef(in origin), offset)));
            }
            Compress(state, schedule, mixed);
            if (position == 0)
            {
                // The first pass only transposed the first blocks.
                SetInitial(new Span<Words>(state, StateWords));
            }
        }
        Write(new Span<Words>(state, StateWords), MemoryMarshal.Cast<Digest, uint>(digests));
    }

    /// <summary>
    /// The rounds over one block (§6.2.2), and in each a step of transposing the next block. Unrolling them
    /// halves the time.
    /// </summary>
    /// <param name="state">H, to which the block is added.</param>
    /// <param name="schedule">Word t of the block is at t mod 16; when it was used, word t+16 takes its place, or one
    /// of the next block.</param>
    /// <param name="mixed">First the next block as it was loaded, then 16 vectors after each of the four steps but the
    /// last.</param>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private static unsafe void Compress(Words* state, Words* schedule, Words* mixed)
    {
        (Words a, Words b, Words c, Words d) = (state[0], state[1], state[2], state[3]);
        (Words e, Words f, Words g, Words h) = (state[4], state[5], state[6], state[7]);
        var low = Vector512.Create(0u, 16, 1, 17, 2, 18, 3, 19, 4, 20, 5, 21, 6, 22, 7, 23);
        Words high = low + Vector512.Create(8u);
        fixed (uint* constants = RoundConstants)
        {
            uint* k = constants;
            for (; k < constants + Rounds - BlockWords; k += BlockWords, mixed += BlockWords)
            {
                Round(a, b, c, ref d, e, f, g, ref h, k[0], Extend(schedule, 0, mixed, low));
                Round(h, a, b, ref c, d, e, f, ref g, k[1], Extend(schedule, 1, mixed, high));
                Round(g, h, a, ref b, c, d, e, ref f, k[2], Extend(schedule, 2, mixed, low));
                Round(f, g, h, ref a, b, c, d, ref e, k[3], Extend(schedule, 3, mixed, high));
                Round(e, f, g, ref h, a, b, c, ref d, k[4], Extend(schedule, 4, mixed, low));
                Round(d, e, f, ref g, h, a, b, ref c, k[5], Extend(schedule, 5, mixed, high));
                Round(c, d, e, ref f, g, h, a, ref b, k[6], Extend(schedule, 6, mixed, low));
                Round(b, c, d, ref e, f, g, h, ref a, k[7], Extend(schedule, 7, mixed, high));
                Round(a, b, c, ref d, e, f, g, ref h, k[8], Extend(schedule, 8, mixed, low));
                Round(h, a, b, ref c, d, e, f, ref g, k[9], Extend(schedule, 9, mixed, high));
                Round(g, h, a, ref b, c, d, e, ref f, k[10], Extend(schedule, 10, mixed, low));
                Round(f, g, h, ref a, b, c, d, ref e, k[11], Extend(schedule, 11, mixed, high));
                Round(e, f, g, ref h, a, b, c, ref d, k[12], Extend(schedule, 12, mixed, low));
                Round(d, e, f, ref g, h, a, b, ref c, k[13], Extend(schedule, 13, mixed, high));
                Round(c, d, e, ref f, g, h, a, ref b, k[14], Extend(schedule, 14, mixed, low));
                Round(b, c, d, ref e, f, g, h, ref a, k[15], Extend(schedule, 15, mixed, high));
            }
            Round(a, b, c, ref d, e, f, g, ref h, k[0], Replace(schedule, 0, mixed, low));
            Round(h, a, b, ref c, d, e, f, ref g, k[1], Replace(schedule, 1, mixed, high));
            Round(g, h, a, ref b, c, d, e, ref f, k[2], Replace(schedule, 2, mixed, low));
            Round(f, g, h, ref a, b, c, d, ref e, k[3], Replace(schedule, 3, mixed, high));
            Round(e, f, g, ref h, a, b, c, ref d, k[4], Replace(schedule, 4, mixed, low));
            Round(d, e, f, ref g, h, a, b, ref c, k[5], Replace(schedule, 5, mixed, high));
            Round(c, d, e, ref f, g, h, a, ref b, k[6], Replace(schedule, 6, mixed, low));
            Round(b, c, d, ref e, f, g, h, ref a, k[7], Replace(schedule, 7, mixed, high));
            Round(a, b, c, ref d, e, f, g, ref h, k[8], Replace(schedule, 8, mixed, low));
            Round(h, a, b, ref c, d, e, f, ref g, k[9], Replace(schedule, 9, mixed, high));
            Round(g, h, a, ref b, c, d, e, ref f, k[10], Replace(schedule, 10, mixed, low));
            Round(f, g, h, ref a, b, c, d, ref e, k[11], Replace(schedule, 11, mixed, high));
            Round(e, f, g, ref h, a, b, c, ref d, k[12], Replace(schedule, 12, mixed, low));
            Round(d, e, f, ref g, h, a, b, ref c, k[13], Replace(schedule, 13, mixed, high));
            Round(c, d, e, ref f, g, h, a, ref b, k[14], Replace(schedule, 14, mixed, low));
            Round(b, c, d, ref e, f, g, h, ref a, k[15], Replace(schedule, 15, mixed, high));
        }
        state[0] += a;
        state[1] += b;
        state[2] += c;
        state[3] += d;
        state[4] += e;
        state[5] += f;
        state[6] += g;
        state[7] += h;
    }

    /// <summary>The caller renames the working variables instead of moving them.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static void Round(Words a, Words b, Words c, ref Words d, Words e, Words f, Words g, ref Words h, uint k,
        Words word)
    {
        Words sum = h + (Vector512.Create(k) + word) + Avx512F.TernaryLogic(e, f, g, 0xCA) + BigSigma1(e);
        d += sum;
        h = sum + (Avx512F.TernaryLogic(a, b, c, 0xE8) + BigSigma0(a));
    }

    /// <summary>Takes a word of the schedule, and puts the one for 16 rounds later in its place.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static unsafe Words Extend(Words* schedule, int t, Words* mixed, Words order)
    {
        Words word = schedule[t];
        mixed[BlockWords + t] = Avx512F.PermuteVar16x32x2(mixed[t / 2], order, mixed[(t / 2) + 8]);
        schedule[t] = word + SmallSigma0(schedule[(t + 1) & 15]) + schedule[(t + 9) & 15]
            + SmallSigma1(schedule[(t + 14) & 15]);
        return word;
    }

    /// <summary>Takes one of the last 16 words, and puts one of the next block in its place.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static unsafe Words Replace(Words* schedule, int t, Words* mixed, Words order)
    {
        Words word = schedule[t];
        schedule[t] = Avx512F.PermuteVar16x32x2(mixed[t / 2], order, mixed[(t / 2) + 8]);
        return word;
    }

    private static void SetInitial(Span<Words> state)
    {
        for (int i = 0; i < StateWords; i++)
        {
            state[i] = Vector512.Create(InitialState[i]);
        }
    }

    private static void Write(ReadOnlySpan<Words> state, Span<uint> digests)
    {
        for (int i = 0; i < StateWords; i++)
        {
            Words word = SwapBytes(state[i].AsByte());
            for (int lane = 0; lane < digests.Length / StateWords; lane++)
            {
                digests[(lane * StateWords) + i] = word[lane];
            }
        }
    }

    /// <summary>Words are big-endian (§3.1).</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Words SwapBytes(Vector512<byte> bytes)
    {
        var order = Vector512.Create(
            0x00010203u, 0x04050607, 0x08090a0b, 0x0c0d0e0f, 0x00010203, 0x04050607, 0x08090a0b, 0x0c0d0e0f,
            0x00010203, 0x04050607, 0x08090a0b, 0x0c0d0e0f, 0x00010203, 0x04050607, 0x08090a0b, 0x0c0d0e0f);
        return Avx512BW.Shuffle(bytes, order.AsByte()).AsUInt32();
    }

    // The functions of §4.1.2. Those of three vectors are their tables of truth: 0x96 exclusive or, 0xCA Ch, 0xE8 Maj.
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Words BigSigma0(Words x) =>
        Xor(Avx512F.RotateRight(x, 2), Avx512F.RotateRight(x, 13), Avx512F.RotateRight(x, 22));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Words BigSigma1(Words x) =>
        Xor(Avx512F.RotateRight(x, 6), Avx512F.RotateRight(x, 11), Avx512F.RotateRight(x, 25));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Words SmallSigma0(Words x) => Xor(Avx512F.RotateRight(x, 7), Avx512F.RotateRight(x, 18), x >>> 3);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Words SmallSigma1(Words x) => Xor(Avx512F.RotateRight(x, 17), Avx512F.RotateRight(x, 19), x >>> 10);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Words Xor(Words x, Words y, Words z) => Avx512F.TernaryLogic(x, y, z, 0x96);
}
