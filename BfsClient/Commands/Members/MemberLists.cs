using System.Text.Json.Nodes;
using BfsClient.Commands.Operators;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model.Configuration;
using Spectre.Console;

namespace BfsClient.Commands.Members;

/// <summary>Prints the clients and the administrators, as tables or as JSON.</summary>
internal sealed class MemberLists(ClusterDirectory directory, ClusterConfig members)
{
    /// <param name="Invitation">Null for a client that has joined.</param>
    private sealed record Row(ClientInfo Client, bool KeyIsHere, MemberChange? Invitation);

    public void PrintClients(bool asJson, long nowNanos)
    {
        if (members.Registry.IsIncomplete)
        {
            Output.Warn("warning: too few replicas have listed the clients that joined by themselves: see bfs status");
        }
        Row[] rows = [.. members.Clients.Select(client => RowOf(client, nowNanos)).OfType<Row>()];
        if (asJson)
        {
            Print(new JsonObject { ["clients"] = new JsonArray([.. rows.Select(ToJson)]) });
            return;
        }
        Table table = new Table().Border(TableBorder.Rounded).AddColumns("client", "name", "may act as", "key");
        foreach ((ClientInfo client, bool keyIsHere, MemberChange? invitation) in rows)
        {
            string key = keyIsHere ? "here" : "";
            if (client.Owner is { } owner)
            {
                key = $"that of {owner.Value}";
            }
            table.AddRow($"{client.Id.Value}", UserText.Markup(client.Name),
                client.IsRevoked ? "nobody: it was revoked" : UserText.Markup(ChangeText.Rights(client)),
                invitation is not null ? $"invited until {Expiry.Text(Expiry.Of(invitation))}" : key);
        }
        Output.Rich.Write(table);
    }

    public void PrintAdministrators(bool asJson)
    {
        Administrators all = members.Administrators;
        byte[]? own = PendingKeys.TryReadPublic(directory.AdministratorKey);
        int here = own is null ? -1 : all.IndexOf(own);
        if (asJson)
        {
            Print(new JsonObject
            {
                ["signatures"] = all.Threshold,
                ["administrators"] = new JsonArray([.. all.Keys.Select((one, i) => new JsonObject
                {
                    ["name"] = one.Name,
                    ["publicKey"] = PublicKeyText.Of(one.PublicKey.Span),
                    ["fingerprint"] = PublicKeyText.Fingerprint(one.PublicKey.Span),
                    ["keyIsHere"] = i == here,
                })]),
            });
            return;
        }
        Table table = new Table().Border(TableBorder.Rounded).AddColumns("administrator", "fingerprint", "key");
        foreach ((int i, Administrator one) in all.Keys.Index())
        {
            table.AddRow(UserText.Markup(one.Name), PublicKeyText.Fingerprint(one.PublicKey.Span),
                i == here ? "here" : "");
        }
        Output.Rich.Write(table);
        Output.Say($"a change needs {all.Threshold} of {all.Keys.Count} signatures");
        foreach (OperatorSeat seat in OperatorSeat.Stale(members))
        {
            Output.Warn($"warning: {seat.Warning}: {seat.HandOver}");
        }
        if (own is not null && here < 0)
        {
            Output.Warn($"{directory.AdministratorKey} is "
                + (SigningKeys.FormerName(members, own) is null ? "none of these keys" : "a retired key"));
        }
    }

    private Row? RowOf(ClientInfo client, long nowNanos)
    {
        if (members.Invitations.FirstOrDefault(i => i.Principal == client.Id.Value && !i.HasExpired(nowNanos))
            is { } open)
        {
            return new Row(ClientPlaces.ClientOf(open), KeyIsHere: false, open);
        }
        return client.PublicKey.IsEmpty ? null : new Row(client, ClientKeyFiles.IsHere(directory, client), null);
    }

    private static JsonObject ToJson(Row row) => new()
    {
        ["id"] = row.Client.Id.Value,
        ["name"] = row.Client.Name,
        ["state"] = row switch
        {
            { Invitation: not null } => "invited",
            { Client.IsRevoked: true } => "revoked",
            _ => "member",
        },
        ["uids"] = new JsonArray([.. row.Client.AllowedUids.Select(id => JsonValue.Create(id))]),
        ["gids"] = new JsonArray([.. row.Client.AllowedGids.Select(id => JsonValue.Create(id))]),
        ["rootSquash"] = row.Client.RootSquash,
        ["subdir"] = row.Client.IsConfined ? row.Client.Subdirectory : null,
        ["ephemeralSeconds"] = row.Client.SilenceSeconds > 0 ? row.Client.SilenceSeconds : null,
        ["keyOf"] = row.Client.KeyOwner.Value,
        ["keyIsHere"] = row.KeyIsHere,
        ["invitedUntil"] = row.Invitation is { } open ? Expiry.Of(open) : null,
    };

    private static void Print(JsonObject json) => Console.Out.WriteLine(json.ToJsonString());
}
