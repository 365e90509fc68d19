using System.Buffers.Binary;
using System.Reflection;
using System.Reflection.Emit;

namespace BfsTests.Layers;

/// <summary>The types that a compiled type refers to, in its signatures and in its methods' IL.</summary>
internal static class TypeReferences
{
    public const BindingFlags Declared = BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Instance
        | BindingFlags.Static | BindingFlags.DeclaredOnly;

    private static readonly Dictionary<short, OperandType> Operands = typeof(OpCodes).GetFields()
        .Select(field => (OpCode)field.GetValue(null)!).ToDictionary(code => code.Value, code => code.OperandType);

    /// <summary>Nested and compiler-generated types count as the top-level type that contains them.</summary>
    public static Type Outermost(Type type) => type.DeclaringType is { } outer ? Outermost(outer) : type;

    public static IEnumerable<Type> Of(Type type) =>
        type.GetInterfaces().Append(type.BaseType)
            .Concat(type.GetMembers(Declared).Where(member => member is not Type).SelectMany(InSignature))
            .Concat(type.GetMembers(Declared).OfType<MethodBase>().SelectMany(InBody))
            .SelectMany(Constituents).Select(Outermost).Distinct();

    private static IEnumerable<Type?> InSignature(MemberInfo member) => member switch
    {
        Type type => [type],
        FieldInfo field => [field.DeclaringType, field.FieldType],
        MethodInfo method => [method.DeclaringType, method.ReturnType, .. method.GetGenericArguments(),
            .. method.GetParameters().Select(parameter => parameter.ParameterType)],
        ConstructorInfo constructor => [constructor.DeclaringType,
            .. constructor.GetParameters().Select(parameter => parameter.ParameterType)],
        _ => [],
    };

    private static IEnumerable<Type?> InBody(MethodBase method)
    {
        if (method.GetMethodBody() is not { } body)
        {
            return [];
        }
        Type[] ofType = method.DeclaringType!.GetGenericArguments();
        Type[] ofMethod = method.IsGenericMethod ? method.GetGenericArguments() : [];
        return Tokens(body.GetILAsByteArray()!)
            .SelectMany(token => InSignature(method.Module.ResolveMember(token, ofType, ofMethod)!))
            .Concat(body.LocalVariables.Select(local => local.LocalType))
            .Concat(body.ExceptionHandlingClauses
                .Where(clause => clause.Flags == ExceptionHandlingClauseOptions.Clause)
                .Select(clause => clause.CatchType));
    }

    /// <summary>The metadata tokens of the types, fields and methods that the instructions name.</summary>
    private static IEnumerable<int> Tokens(byte[] il)
    {
        for (int at = 0; at < il.Length;)
        {
            short code = il[at++];
            OperandType operand = Operands[code == OpCodes.Prefix1.Value ? (short)(code << 8 | il[at++]) : code];
            if (operand is OperandType.InlineField or OperandType.InlineMethod or OperandType.InlineTok
                or OperandType.InlineType)
            {
                yield return BinaryPrimitives.ReadInt32LittleEndian(il.AsSpan(at));
            }
            at += operand switch
            {
                OperandType.InlineNone => 0,
                OperandType.ShortInlineBrTarget or OperandType.ShortInlineI or OperandType.ShortInlineVar => 1,
                OperandType.InlineVar => 2,
                OperandType.InlineI8 or OperandType.InlineR => 8,
                OperandType.InlineSwitch => 4 + (4 * BinaryPrimitives.ReadInt32LittleEndian(il.AsSpan(at))),
                _ => 4,
            };
        }
    }

    private static IEnumerable<Type> Constituents(Type? type) => type switch
    {
        null or { IsGenericParameter: true } or { IsFunctionPointer: true } => [],
        { HasElementType: true } => Constituents(type.GetElementType()),
        { IsConstructedGenericType: true } =>
            [type.GetGenericTypeDefinition(), .. type.GenericTypeArguments.SelectMany(Constituents)],
        _ => [type],
    };
}
