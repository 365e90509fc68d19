using System.Buffers;
using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text;
using BfsCore;
using BfsCore.Messages;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsBench.Protocols;

/// <summary>
/// Encodes a protocol's messages, so that each can be declared in one line, as in its paper. A message is a positional
/// record of integers, digests, arrays and such records; nothing in it is null. On the wire it has the header of BFT's
/// messages, by which the transport bundles them, then the sender, then its fields in order.
/// </summary>
internal sealed class Codec(params Type[] messages)
{
    /// <summary>Above the tags of BFT, and below those of the transport.</summary>
    private const int FirstTag = 0x7000;

    private static readonly ConcurrentDictionary<Type, Layout> s_layouts = [];

    private readonly Type[] _types = [typeof(Hello), .. messages];

    public byte[] Encode(int from, object message)
    {
        int index = Array.IndexOf(_types, message.GetType());
        BfsAssert.That(index >= 0);
        var buffer = new ArrayBufferWriter<byte>();
        buffer.Write(stackalloc byte[MessageHeader.SizeBytes]);
        WriteRaw(from, buffer);
        Write(message, buffer);
        byte[] bytes = buffer.WrittenSpan.ToArray();
        MessageHeader.Write(bytes, (MessageTag)(FirstTag + index), 0, bytes.Length);
        return bytes;
    }

    /// <returns>Null unless the bytes are exactly one message of this protocol.</returns>
    public (int From, object Message)? Decode(ReadOnlySpan<byte> bytes)
    {
        if (!MessageHeader.TryReadTag(bytes, out MessageTag tag) || (uint)((int)tag - FirstTag) >= _types.Length)
        {
            return null;
        }
        var reader = new WireReader(bytes[MessageHeader.SizeBytes..]);
        int from = reader.I32();
        object message = Read(_types[(int)tag - FirstTag], ref reader);
        return reader is { Ok: true, Remaining: 0 } ? (from, message) : null;
    }

    /// <summary>Covers the record's type too, so that a signature of one kind of message fits no other.</summary>
    public static Digest DigestOf(object record)
    {
        var buffer = new ArrayBufferWriter<byte>();
        Write(LayoutOf(record.GetType()).Name, buffer);
        Write(record, buffer);
        return Digest.Read(SHA256.HashData(buffer.WrittenSpan));
    }

    private static void Write(object value, ArrayBufferWriter<byte> buffer)
    {
        switch (value)
        {
            case int number:
                WriteRaw(number, buffer);
                break;
            case long number:
                WriteRaw(number, buffer);
                break;
            case Digest digest:
                WriteRaw(digest, buffer);
                break;
            case byte[] bytes:
                WriteRaw(bytes.Length, buffer);
                buffer.Write(bytes);
                break;
            case object[] items:
                WriteRaw(items.Length, buffer);
                Array.ForEach(items, item => Write(item, buffer));
                break;
            default:
                foreach (PropertyInfo field in LayoutOf(value.GetType()).Fields)
                {
                    Write(field.GetValue(value)!, buffer);
                }
                break;
        }
    }

    private static void WriteRaw<T>(T value, ArrayBufferWriter<byte> buffer) where T : unmanaged =>
        buffer.Write(MemoryMarshal.AsBytes(new ReadOnlySpan<T>(in value)));

    private static object Read(Type type, ref WireReader reader)
    {
        if (type == typeof(int))
        {
            return reader.I32();
        }
        if (type == typeof(long))
        {
            return reader.I64();
        }
        if (type == typeof(Digest))
        {
            return reader.Bytes(Digest.SizeBytes) is { IsEmpty: false } bytes ? Digest.Read(bytes) : default;
        }
        if (type.IsArray)
        {
            return ReadArray(type, ref reader);
        }
        Layout layout = LayoutOf(type);
        object?[] fields = new object?[layout.Fields.Length];
        for (int i = 0; i < fields.Length; i++)
        {
            fields[i] = Read(layout.Fields[i].PropertyType, ref reader);
        }
        return layout.Constructor.Invoke(fields.AsSpan());
    }

    private static Array ReadArray(Type type, ref WireReader reader)
    {
        // An item takes at least a byte, so a count beyond the message's end fails without allocating much.
        int count = (int)Math.Min(reader.U32(), (uint)reader.Remaining + 1);
        if (type == typeof(byte[]))
        {
            return reader.Bytes(count).ToArray();
        }
        var items = (object[])Array.CreateInstanceFromArrayType(type, count);
        for (int i = 0; i < count && reader.Ok; i++)
        {
            items[i] = Read(type.GetElementType()!, ref reader);
        }
        return items;
    }

    private static Layout LayoutOf(Type type) => s_layouts.GetOrAdd(type, static type =>
    {
        ConstructorInfo constructor = type.GetConstructors().Single();
        return new Layout(Encoding.UTF8.GetBytes(type.Name), ConstructorInvoker.Create(constructor),
            [.. constructor.GetParameters().Select(parameter => type.GetProperty(parameter.Name!)!)]);
    });

    private sealed record Layout(byte[] Name, ConstructorInvoker Constructor, PropertyInfo[] Fields);
}

/// <summary>A client's first message, from which replicas learn its address.</summary>
internal sealed record Hello;
