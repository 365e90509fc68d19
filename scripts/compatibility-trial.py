"""The comparisons of compatibility-trial.sh, which builds what they need and starts this file.

Usage: compatibility-trial.py APICOMPAT DOTNET PRESENT RELEASE...

PRESENT is a built copy of the project, and each RELEASE a directory in the cache, whose programs DOTNET runs. An
interface maps each kind to its items, and each item to a set of traits: an option's values, a field's types, or a
metric's type and labels.
"""
import collections
import contextlib
import hashlib
import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# The present build's, then the releases'.
OUTPUTS = ["bin/Release/net11.0", "bin/Release/net10.0"]
TIMEOUT_SECONDS = 300
KINDS = ["assemblies", "commands", "options", "mount options", "JSON fields", "metrics"]
# Each assembly, and a project whose output has it with its references.
ASSEMBLIES = {"BfsCore": "BfsClient", "bfs": "BfsClient", "BfsReplica": "BfsReplica", "BfsHosting": "BfsHosting",
              "BfsTestKit": "BfsTestKit"}
# The comparisons that are rightly empty: this release had no metrics.
ABSENT = {("b27a0fb4", "metrics")}
JSON_TYPES = {dict: "object", list: "array", str: "string", bool: "boolean", int: "number", float: "number",
              type(None): "null"}
HOLD_LOCK = "import fcntl, sys; f = open(sys.argv[1], 'w'); fcntl.lockf(f, fcntl.LOCK_EX, 10); sys.stdin.read()"


class Failure(Exception):
    """The trial cannot compare."""


def run(*command, check=True):
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
    if check and result.returncode != 0:
        raise Failure(f"'{' '.join(map(str, command))}' exits with {result.returncode}: {result.stdout}{result.stderr}")
    return result


def wait_for(what, condition):
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise Failure(f"timed out waiting for {what}")
        time.sleep(1)


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


class Build:
    def __init__(self, directory, dotnet):
        self.directory = Path(directory).resolve()
        self.dotnet = dotnet
        self.helps = {}

    def find(self, project, assembly):
        """A release's libraries and benchmarks are in directories beside the one that the tests share."""
        paths = (Path(f"{self.directory}{suffix}", project, output, assembly + ".dll")
                 for suffix in ("", "-libraries", "-benchmarks") for output in OUTPUTS)
        return next((path for path in paths if path.exists()), None)

    def command(self, line):
        """The program for a line such as "bfs status", as ./bfs selects it, and its arguments."""
        match line.split():
            case ["bfs", "bench", *words]: program = self.find("benchmarks", "bfs-bench")
            case ["bfs", *words]: program = self.find("BfsClient", "bfs")
            case [name, *words]: program = self.find(name, name)
        if program is None:
            raise Failure(f"{self.directory} has no program for '{line}'; build it in Release")
        return [self.dotnet, program, *words]

    def run(self, line, check=True):
        return run(*self.command(line), check=check)

    def help(self, command):
        if command not in self.helps:
            result = self.run(command + " --help", check=False)
            self.helps[command] = result.stdout if result.returncode == 0 else ""
        return self.helps[command]

    def has(self, command):
        """An unknown command gets the help of its parent."""
        return self.help(command) not in ("", self.help(command.rpartition(" ")[0]) if " " in command else "")


# Commands and options

def rows(text, heading):
    """The first column of a section of the help."""
    section = re.search(rf"^{heading}:\n((?:  .*\n)*)", text, re.M)
    return re.findall(r"^  (\S.*?)(?:  |$)", section[1], re.M) if section else []


def names(row):
    return row.split(" <")[0].removesuffix(" (REQUIRED)").split(", ")


def subcommands(build, command):
    yield command
    for row in rows(build.help(command), "Commands"):
        for name in names(row):
            yield from subcommands(build, f"{command} {name}")


def read_commands(build, commands):
    """A command's traits are the numbers of arguments that it takes, up to 3, and the options that it requires."""
    found, options = {}, {}
    for command in filter(build.has, commands):
        text = build.help(command)
        usage = rows(text, "Usage")[0]
        least, most = usage.split("[")[0].count("<"), 3 if ">..." in usage else usage.count("<")
        found[command] = {f"takes {count}" for count in range(least, most + 1)}
        for row in rows(text, "Options"):
            if "(REQUIRED)" in row:
                found[command].add("requires " + names(row)[-1])
            listed = re.search(rf"^  {re.escape(row)} +Only these: (.*)", text, re.M)
            choices = listed[1].split(", ") if listed else []
            for name in set(names(row)) - {"-?", "-h", "--help"}:
                options[f"{command} {name}"] = {"with a value" if "<" in row else "without a value", *choices}
    # The overview of "bfs --help" has this option among its usage lines.
    if build.run("bfs --version", check=False).returncode == 0:
        options["bfs --version"] = {"without a value"}
    replica = build.run("BfsReplica --help")
    for role, usage in re.findall(r"^(?:Usage:)? +(BfsReplica \w+) (.*)", replica.stdout + replica.stderr, re.M):
        found[role] = {"requires " + name for name in re.findall(r" (--[\w-]+)", " " + usage)}
        for name, value in re.findall(r"(--[\w-]+)( [A-Z]+)?", usage):
            options[f"{role} {name}"] = {"with a value" if value else "without a value"}
    return {"commands": found, "options": options}


# Mount options

def mount_words(commit):
    """The help lists no mount options. The candidates are all words that the release's parser quotes."""
    words = run("git", "-C", ROOT, "grep", "-ohE", '"[a-z_-]+"', commit, "--", "BfsClient/*MountOptions.cs").stdout
    return sorted(set(words.replace('"', "").split()))


def read_mount_options(build, words, values=()):
    """The words that the parser accepts, if need be with one of the values.

    The parser names the first word that it refuses. The last word is always refused, so nothing is mounted.
    """
    accepted, pending = {}, [(word, values) for word in words]
    while True:
        tried = [word for word, _ in pending] + ["no-such-option"]
        error = build.run(f"bfs mount {os.environ['BFS_HOME']} -o {','.join(tried)}", check=False).stderr
        if not (refusal := re.search("mount option '(.*?)'", error)):
            raise Failure(f"bfs mount names no option: {error}")
        place = tried.index(refusal[1])
        accepted.update((word, set()) for word in tried[:place])
        if place == len(pending):
            return {"mount options": accepted}
        (word, others), *pending = pending[place:]
        if others and ": unknown" not in error:
            pending.append((f"{word.partition('=')[0]}={others[0]}", others[1:]))


# JSON fields and metrics

class Cluster:
    """Takes a temporary cluster through the states in which its commands have something to show."""

    def __init__(self, build, scratch):
        self.build, self.scratch, self.drive = build, scratch, scratch / "drive"
        self.fields, self.metrics = collections.defaultdict(set), collections.defaultdict(set)
        self.children = []

    def do(self, command, arguments="", if_known=""):
        """Leaves out a command that the build lacks, and likewise the option in if_known."""
        if self.build.has("bfs " + command):
            is_known = if_known.partition(" ")[0] in self.build.help("bfs " + command)
            self.build.run(f"bfs {command} {arguments} {if_known if is_known else ''}")

    def sample(self, command, arguments=""):
        """Exit codes are ignored, since they also report the cluster's health."""
        if not self.build.has("bfs " + command) or "--json" not in self.build.help("bfs " + command):
            return None
        result = self.build.run(f"bfs {command} {arguments} --json", check=False)
        try:
            lines = result.stdout.splitlines() if command == "recoveries" else [result.stdout]
            values = [json.loads(line) for line in lines]
        except ValueError:
            raise Failure(f"'bfs {command} {arguments} --json' prints no JSON: {result.stderr}") from None
        for value in values:
            self.add_fields(f"bfs {command}: ", value)
        return values[-1] if values else None

    def add_fields(self, path, value):
        self.fields[path].add(JSON_TYPES[type(value)])
        if isinstance(value, dict):
            for name, member in value.items():
                self.add_fields(f"{path}.{name}", member)
        elif isinstance(value, list):
            for element in value:
                self.add_fields(path + "[]", element)

    def scrape(self):
        if not self.build.has("bfs metrics"):
            return
        port = free_port()
        server = self.start(*self.build.command(f"bfs metrics --port {port}"))
        if not server.stdout.readline():
            raise Failure("bfs metrics does not start")
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        text = without_proxy.open(f"http://localhost:{port}/metrics", timeout=TIMEOUT_SECONDS).read().decode()
        server.kill()
        types = dict(re.findall(r"^# TYPE (\w+) (\w+)", text, re.M))
        for name, labels in re.findall(r"^(\w+)(?:\{(.*)\})? ", text, re.M):
            labels = sorted(re.findall(r'(\w+)="(?:[^"\\]|\\.)*"', labels))
            self.metrics[name].add(f"{types.get(name) or types[name.rpartition('_')[0]]}{{{','.join(labels)}}}")

    def start(self, *command):
        self.children.append(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        return self.children[-1]

    def write(self):
        run("bash", "-ec", 'cd "$0"; mkdir -p folder; seq 9999 | tee folder/file >folder/$$; sync folder/$$; ls -l *',
            self.drive)

    def fill(self):
        self.do("cluster init", "--size 64M --host 127.0.0.1")
        # A watchdog would restart the replica that is stopped later.
        run("sed", "-i", r's/"watchdogSeconds": *[0-9]*/"watchdogSeconds": 0/', self.scratch / "home/cluster.json")
        self.do("cluster start")
        self.drive.mkdir()
        self.do("mount", self.drive)
        self.write()
        self.do("quota set", f"{self.drive}/folder --space 10M --files 1000")
        self.do("quota set", f"{self.drive} --user 1000 --space 10M")
        self.do("client add", "--name laptop --uid 1000", if_known="--gid 1000")
        self.do("client invite", "--name guest --uid 1000 --gid 1000")
        self.do("replica invite", f"3 --host 127.0.0.1 --port {free_port()}")
        self.sample("snapshot create", "first")
        self.write()
        self.sample("snapshot diff", "first")
        self.sample("snapshot restore", "first")
        self.do("snapshot schedule", "--daily 2 --keep-at-least 1h")
        self.sample("snapshot create", "protected")
        self.do("recover", "1")

    def observe(self):
        self.fill()
        # The second process waits for the lock of the first.
        for _ in range(2):
            self.start(sys.executable, "-c", HOLD_LOCK, self.drive / "locked")
        self.write()
        for command in ("status", "recoveries", "doctor", "cluster set", "client list", "administrator list",
                        "invitation list", "snapshot list", "snapshot schedule", "sessions"):
            self.sample(command)
        self.sample("quota list", self.drive)
        if self.sample("top", self.drive):
            # An idle drive has no latencies.
            busy = self.start("bash", "-c", 'while sleep 0.1; do touch "$0/folder/file"; done', self.drive)
            wait_for("a latency", lambda: self.sample("top", self.drive)["total"]["p99Micros"] is not None)
            busy.kill()
        self.scrape()

        if self.build.has("bfs fault lie"):
            self.do("fault lie", "2")
            wait_for("an accusation", lambda: self.write() or self.sample("status")["misbehavior"])
            self.sample("top", self.drive)
            self.scrape()
            self.do("fault heal")

        # Without the primary, the others change the view.
        self.do("replica stop", self.sample("status")["primary"], if_known="--force")
        self.write()
        self.sample("status")
        self.sample("doctor")
        self.scrape()

        self.stop()
        self.sample("fsck", "3")
        self.sample("rescue", f"3 --output {self.scratch}/drive.tar")
        # All benchmarks write the same format, and this one is the shortest.
        self.do("bench checkpoint", f"--runs 1 --json {self.scratch}/figures.json")
        self.add_fields("bfs bench: ", json.loads((self.scratch / "figures.json").read_text()))

    def stop(self):
        while self.children:
            self.children.pop().kill()
        self.build.run(f"bfs unmount --lazy {self.drive}", check=False)
        self.build.run("bfs cluster stop --force", check=False)


def read_cluster(build, scratch):
    cluster = Cluster(build, scratch)
    try:
        cluster.observe()
    except BaseException:
        cluster.stop()
        raise
    return {"JSON fields": cluster.fields, "metrics": cluster.metrics}


# Comparisons

@contextlib.contextmanager
def temporary_home():
    with tempfile.TemporaryDirectory(prefix="bfs-compatibility-") as scratch:
        os.environ.update(BFS_HOME=f"{scratch}/home", BFS_TEST_FAULTS="1")
        yield Path(scratch)


def read_release(release):
    """Cached until this file changes."""
    version = hashlib.sha256(Path(__file__).read_bytes()).hexdigest()[:12]
    cached = Path(f"{release.directory}-interface-{version}.json")
    if not cached.exists():
        print(f"reading {release.directory.name[:8]}", flush=True)
        with temporary_home() as scratch:
            interface = (read_commands(release, subcommands(release, "bfs"))
                         | read_mount_options(release, mount_words(release.directory.name), ("1", "debug"))
                         | read_cluster(release, scratch))
        for command, _, name in (option.rpartition(" ") for option in interface["options"]):
            if name == "--json" and f"{command}: " not in interface["JSON fields"] and " bench " not in command:
                raise Failure(f"'{command} --json' was not sampled")
        partial = cached.with_suffix(f".{os.getpid()}")
        partial.write_text(json.dumps(interface, default=sorted, indent=1, sort_keys=True))
        partial.rename(cached)
    return json.loads(cached.read_text())


def is_compatible(kind, old, new):
    if kind == "JSON fields":
        # The type of a field that was always null is unknown.
        return old == {"null"} or (new <= old and new != {"null"})
    if kind == "commands":
        return all(trait.startswith("requires") for trait in old - new) and all(
            trait.startswith("takes") for trait in new - old)
    return old <= new


def compare(kind, released, present):
    for item, traits in sorted(released.items()):
        if item not in present:
            yield f"{item} is missing"
        elif not is_compatible(kind, set(traits), present[item]):
            yield f"{item} was {', '.join(traits)}, and is {', '.join(sorted(present[item]))}"


def compare_assemblies(tool, release, present):
    """The number of assemblies, and their breaks."""
    runtime = re.findall(r"Microsoft.NETCore.App (11\S+) \[(.*)\]", run("dotnet", "--list-runtimes").stdout)[-1]
    pairs = {name: (old, present.find(project, name)) for name, project in ASSEMBLIES.items()
             if (old := release.find(project, name))}
    arguments = []
    for name, (old, new) in pairs.items():
        if new is None:
            raise Failure(f"{present.directory} has no {name}.dll; build it in Release")
        arguments += ["--left", old, "--lref", f"{old.parent},{runtime[1]}/{runtime[0]}",
                      "--right", new, "--rref", f"{new.parent},{runtime[1]}/{runtime[0]}"]
    result = run(tool, *arguments, "--create-work-item-per-assembly", "--enable-rule-cannot-change-parameter-name",
                 check=False)
    said = result.stdout + result.stderr
    for old, new in pairs.values():
        said = said.replace(str(old), f"the released {old.name}").replace(str(new), "the present one")
    breaks = re.findall(r"CP\d{4}: .*", said)
    if result.returncode != 0 and not breaks:
        raise Failure(f"apicompat fails: {said}")
    return len(pairs), breaks


def main(tool, dotnet, present, *releases):
    present, releases = Build(present, "dotnet"), [Build(release, dotnet) for release in releases]
    interfaces = [read_release(release) for release in releases]
    print("reading the present build", flush=True)
    commands = sorted({command for one in interfaces for command in one["commands"] if command.startswith("bfs")})
    with temporary_home() as scratch:
        now = (read_commands(present, commands)
               | read_mount_options(present, sorted({word for one in interfaces for word in one["mount options"]}))
               | read_cluster(present, scratch))

    table, breaks, total = [["release", *KINDS]], [], 0
    for release, interface in zip(releases, interfaces):
        name = release.directory.name[:8]
        table.append([name])
        for kind in KINDS:
            if kind == "assemblies":
                count, found = compare_assemblies(tool, release, present)
            else:
                count, found = len(interface[kind]), list(compare(kind, interface[kind], now[kind]))
            if count == 0 and (name, kind) not in ABSENT:
                raise Failure(f"{name} has no {kind} to compare")
            table[-1].append(f"{count} ({len(found)} broken)" if found else str(count or "-"))
            breaks += [f"{name}, {kind}: {one}" for one in found]
            total += count
    widths = [max(map(len, column)) for column in zip(*table)]
    print("", *("  ".join(map(str.rjust, row, widths)) for row in table), "", *breaks, sep="\n")
    print(f"releases: {len(releases)}, items compared: {total}, breaks: {len(breaks)}")
    return 1 if breaks else 0


if __name__ == "__main__":
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(130))
    try:
        sys.exit(main(*sys.argv[1:]))
    except (Failure, OSError, subprocess.TimeoutExpired) as failure:
        sys.exit(f"{failure}\ncompatibility-trial.sh: the comparison is incomplete")
