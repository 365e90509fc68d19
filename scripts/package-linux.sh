# Packages of the command and the replicas for Linux; scripts/package.sh reads this file.

# publish PROJECT FOLDER: assemblies without symbols, and without a launcher of their own.
publish() {
  build_quietly "$1 cannot be built" publish "$BFS_ROOT/$1" -o "$2" --self-contained false \
    -p:DebugType=none -p:GenerateDocumentationFile=false -p:UseAppHost=false -p:PublishAot=false
}

# publish_native PROJECT FILE RID TRIPLET LEVEL: a native program for one instruction set.
publish_native() {
  build_quietly "$1 cannot be built for $5" publish "$BFS_ROOT/$1" -o "$build/native" -r "$3" \
    -p:DebugType=none -p:GenerateDocumentationFile=false "-p:IlcInstructionSet=$5" \
    "-p:CppCompilerAndLinker=$4-gcc" "-p:ObjCopyName=$4-objcopy"
  install -D "$build/native/${2##*/}" "$2"
}

# runtime_pack RID: the directory of the NuGet package with the runtime that the native programs contain.
runtime_pack() {
  sed -n "s|^-r:\(.*/microsoft\.netcore\.app\.runtime\.nativeaot\.$1/[^/]*\)/.*|\1|p" \
    "$(find "$build/obj" -name bfs.ilc.rsp)" | sort -u
}

# add_docs FOLDER: CHANGELOG.md and the pages for users of the drive, without their links to pages that are not there.
add_docs() {
  local folder=$1 pages page there
  pages=$(cd "$BFS_ROOT" && printf '%s\n' CHANGELOG.md docs/{guide,operate,reference}/*.md |
    grep -vE '/(library|performance|comparison)\.md')
  there=$(sed 's|.*/||; s/\.md$//' <<<"$pages" | paste -sd '|')
  mkdir -p "$folder"/docs/{guide,operate,reference}
  # For privacy.md. Not executable, as documentation: the packages do not depend on Python.
  install -m 644 "$BFS_ROOT/scripts/decrypt-archive.py" "$folder/docs/"
  for page in $pages; do
    # What stands in brackets for the link alone goes with it.
    sed -Ez "s/\]\((([a-z.]+\/)*($there))\.md/](\1.there/g
      s/[ \n]+\(\[[^]]*\]\([^)]*\.md[^)]*\)\)//g
      s/\[([^]]*)\]\([^)]*\.md[^)]*\)/\1/g
      s/\.there/.md/g" "$BFS_ROOT/$page" >"$folder/$page"
  done
}

# package_linux ARCHITECTURE RID TRIPLET LEVEL...: a tarball and a Debian package that need no .NET.
package_linux() {
  local architecture=$1 rid=$2 triplet=$3 name folder level pack
  name=bfs-$version-$rid
  folder=$build/$name
  say "making $name.tar.gz and bfs-drive_${version}_$architecture.deb"
  command -v "$triplet-gcc" >/dev/null || install_packages "gcc-${triplet//_/-}" ||
    die "$triplet-gcc is missing, the C compiler for $rid"
  for level in "${@:4}"; do
    say "  compiling for $level"
    publish_native BfsClient "$folder/$level/bfs" "$rid" "$triplet" "$level"
    publish_native BfsReplica "$folder/$level/replica/BfsReplica" "$rid" "$triplet" "$level"
  done
  pack=$(runtime_pack "$rid")
  [ -d "$pack" ] || die "the .NET runtime for $rid cannot be found in '$pack'"
  { say "$pack"; shipped_packages "$build"/bin/Bfs{Client,Replica}; } | sort -u |
    notices >"$folder/THIRD-PARTY-NOTICES"
  cp "$BFS_ROOT"/packaging/{bfs,processor-level} "$BFS_ROOT/LICENSE" "$folder/"
  mkdir "$folder/monitoring"
  cp "$BFS_ROOT"/packaging/monitoring/{alerts.yml,dashboard.json} "$folder/monitoring/"
  add_docs "$folder"
  # By the project's own build, since the package's may be for another processor.
  build_if_needed
  run_bfs manual-page >"$folder/bfs.1"
  chmod 755 "$folder"/{bfs,processor-level}
  chmod -R go=u-w "$folder"
  tar -C "$build" --owner=0 --group=0 -czf "$output/$name.tar.gz" "$name"
  package_debian "$folder" "$architecture"
}

# package_tool: for machines that have .NET.
package_tool() {
  say "making the .NET tool bfs-drive"
  publish BfsReplica "$build/replica"
  publish BfsClient "$build/client"
  shipped_packages "$build"/{replica,client} | notices >"$build/THIRD-PARTY-NOTICES"
  build_quietly "the tool cannot be packed" pack "$BFS_ROOT/BfsClient" -o "$output" -p:DebugType=none -p:PublishAot=false \
    "-p:ReplicaProgram=$build/replica" "-p:Notices=$build/THIRD-PARTY-NOTICES"
}
