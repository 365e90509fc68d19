# Licence notices of the third-party code in a package; scripts/package.sh reads this file.

# shipped_packages FOLDER...: the directories of the NuGet packages that the programs there were published with.
shipped_packages() {
  local cache
  cache=$(dotnet nuget locals global-packages --list | sed 's/^[^ ]* //')
  find "$@" -name '*.deps.json' -exec sed -En \
    's/^ *"path": "(.*)",?$/\1/p; s/^ *"runtimepack\.(.*\/.*)": \{$/\L\1/p' {} + | sort -u | sed "s|^|${cache%/}/|"
}

# nuspec_field DIRECTORY NAME: the text of an element in the package's description.
nuspec_field() {
  sed -En "s|.*<$2( [^>]*)?>(.*)</$2>.*|\2|p" "$1"/*.nuspec | sed 's/&lt;/</g; s/&gt;/>/g; s/&amp;/\&/g'
}

# notices: for the package directories on its input, who holds each, under which licence, and every licence and notice
# that they bring, each text once.
notices() {
  local directory name licence file digest texts=()
  local -A numbers=()
  say "BFS is distributed with the following third-party software. The texts follow the list."
  while read -r directory; do
    name=$(nuspec_field "$directory" id)
    licence=$(nuspec_field "$directory" license)
    # Another licence may ask for more than a notice.
    [ "$licence" = MIT ] || die "$name has the licence '$licence'; read it, and add it to scripts/package-notices.sh"
    printf '\n%s %s\n' "$name" "$(nuspec_field "$directory" version)"
    printf '  %s\n' "$(nuspec_field "$directory" copyright)" "Authors: $(nuspec_field "$directory" authors)" \
      "Licence: MIT (text 1)"
    while read -r file; do
      digest=$(sha256sum <"$file")
      if [ -z "${numbers[$digest]:-}" ]; then
        texts+=("$file")
        numbers[$digest]=$((${#texts[@]} + 1))
      fi
      say "  ${file##*/}: text ${numbers[$digest]}"
    done < <(find "$directory" -maxdepth 1 -type f \( -iname 'licen[sc]e*' -o -iname '*notice*' \) | sort)
  done
  printf '\n======== Text 1: the MIT licence, with the copyright notices above ========\n\n'
  sed -n '/^Permission is hereby/,$p' "$BFS_ROOT/LICENSE"
  for file in "${!texts[@]}"; do
    printf '\n======== Text %s ========\n\n' $((file + 2))
    tr -d '\r' <"${texts[file]}"
  done
}
