# Packages of the command and the replicas for Linux; scripts/package.sh reads this file.

# publish PROJECT FOLDER OPTION...: a program without symbols, and without a launcher of its own.
publish() {
  local project=$1 folder=$2
  shift 2
  build_quietly "$project cannot be built" publish "$BFS_ROOT/$project" -o "$folder" --self-contained false \
    -p:DebugType=none -p:GenerateDocumentationFile=false -p:UseAppHost=false "$@"
}

# runtime_pack RID: the directory of the NuGet package with the .NET runtime.
runtime_pack() {
  dotnet msbuild "$BFS_ROOT/BfsReplica" -t:ResolveFrameworkReferences -getItem:ResolvedRuntimePack \
    -p:Configuration=Release "-p:RuntimeIdentifier=$1" -p:PublishReadyToRun=true "-p:ArtifactsPath=$build" |
    sed -n 's/.*"PackageDirectory": "\(.*microsoft\.netcore\.app\.runtime.*\)".*/\1/p'
}

# add_runtime FOLDER PACK RID TRIPLET: the .NET runtime, and a program "dotnet" that starts others with it.
add_runtime() {
  local folder=$1 pack=$2 rid=$3 triplet=$4 shared
  [ -d "$pack" ] || die "the .NET runtime for $rid cannot be found in '$pack'"
  shared=$folder/shared/Microsoft.NETCore.App/$(basename "$pack")
  mkdir -p "$shared"
  cp "$pack/runtimes/$rid"/lib/net*/* "$pack/runtimes/$rid"/native/* "$shared/"
  mv "$shared/libhostfxr.so" "$folder/"
  # For debuggers and tracers.
  rm -f "$shared"/{createdump,libmscordbi.so,libmscordaccore.so,libcoreclrtraceptprovider.so}
  # BFS compresses nothing, and a private copy of zlib would miss the distribution's security updates.
  ! grep -qF System.IO.Compression "$folder"/{bfs,BfsCore,replica/BfsReplica}.dll ||
    die "BFS uses System.IO.Compression now: keep its native library in the package"
  rm "$shared/libSystem.IO.Compression.Native.so"
  command -v "$triplet-gcc" >/dev/null || install_packages "gcc-${triplet//_/-}" ||
    die "$triplet-gcc is missing, the C compiler for $rid"
  "$triplet-gcc" -O2 -s -o "$folder/dotnet" "$BFS_ROOT/packaging/launcher.c" "$folder/libhostfxr.so" \
    -Wl,--allow-shlib-undefined,--wrap=__libc_start_main,-z,now '-Wl,-rpath,$ORIGIN'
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

# package_linux ARCHITECTURE RID TRIPLET: a tarball and a Debian package that need no .NET.
package_linux() {
  local architecture=$1 rid=$2 triplet=$3 name folder pack
  name=bfs-$version-$rid
  folder=$build/$name
  say "making $name.tar.gz and bfs-drive_${version}_$architecture.deb"
  publish BfsClient "$folder" -r "$rid" -p:PublishReadyToRun=true
  publish BfsReplica "$folder/replica" -r "$rid" -p:PublishReadyToRun=true
  pack=$(runtime_pack "$rid")
  add_runtime "$folder" "$pack" "$rid" "$triplet"
  { say "$pack"; shipped_packages "$folder"; } | notices >"$folder/THIRD-PARTY-NOTICES"
  cp "$BFS_ROOT/packaging/bfs" "$BFS_ROOT/LICENSE" "$folder/"
  mkdir "$folder/monitoring"
  cp "$BFS_ROOT"/packaging/monitoring/{alerts.yml,dashboard.json} "$folder/monitoring/"
  add_docs "$folder"
  # By the project's own build, since the package's may be for another processor.
  build_if_needed
  run_bfs manual-page >"$folder/bfs.1"
  # NuGet unpacks every file as executable.
  find "$folder" -type f -exec chmod 644 {} +
  chmod 755 "$folder"/{bfs,dotnet}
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
  build_quietly "the tool cannot be packed" pack "$BFS_ROOT/BfsClient" -o "$output" -p:DebugType=none \
    "-p:ReplicaProgram=$build/replica" "-p:Notices=$build/THIRD-PARTY-NOTICES"
}
