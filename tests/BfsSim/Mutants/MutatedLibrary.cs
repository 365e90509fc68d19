namespace BfsSim.Mutants;

/// <summary>The builds of one library: one with all mutants that can be switched on, and one for each other.</summary>
internal sealed class MutatedLibrary
{
    private readonly string _root;
    private readonly LibraryCompiler _compiler;
    private readonly List<Mutant> _switched;

    /// <param name="root">Has a copy of the sources, which is changed while the compiler runs.</param>
    /// <param name="mutants">Those of this library that will be asked for.</param>
    public MutatedLibrary(string root, LibraryCompiler compiler, IEnumerable<Mutant> mutants)
    {
        (_root, _compiler) = (root, compiler);
        _switched = [.. mutants.Where(CanBeSwitched)];
        while (_switched.Count > 0 && !TryCompileSwitched())
        {
            // Each failure has removed some.
        }
    }

    private string SwitchedFile => _compiler.Output + ".switched";

    /// <summary>A build without the protection, if <see cref="MutantSwitches.Variable"/> names the mutant.</summary>
    /// <exception cref="InvalidDataException">The mutant does not apply, or does not compile.</exception>
    public string FileWith(Mutant mutant)
    {
        if (_switched.Contains(mutant))
        {
            return SwitchedFile;
        }
        Compile(mutant.Edits, (edits, text) => edits.Aggregate(text, (edited, edit) => edit.Apply(edited)));
        return _compiler.Output;
    }

    /// <summary>The soak's replicas need not inherit the environment.</summary>
    private bool CanBeSwitched(Mutant mutant)
    {
        try
        {
            return mutant.SoakFaults is null && MutantSwitches.Fits(mutant, Read(mutant.File));
        }
        catch (InvalidDataException)
        {
            // It is reported when its turn comes.
            return false;
        }
    }

    private bool TryCompileSwitched()
    {
        try
        {
            Compile(_switched, MutantSwitches.Insert);
            File.Move(_compiler.Output, SwitchedFile);
            return true;
        }
        catch (InvalidDataException errors)
        {
            if (_switched.RemoveAll(mutant => errors.Message.Contains(mutant.File, StringComparison.Ordinal)) == 0)
            {
                _switched.Clear();
            }
            return false;
        }
    }

    /// <param name="change">Gives a file's new text from its edits and its text.</param>
    private void Compile(IEnumerable<Mutant> edits, Func<IEnumerable<Mutant>, string, string> change)
    {
        Dictionary<string, string> originals = [];
        try
        {
            foreach (IGrouping<string, Mutant> ofFile in edits.GroupBy(edit => edit.File))
            {
                originals[ofFile.Key] = Read(ofFile.Key);
                Write(ofFile.Key, change(ofFile, originals[ofFile.Key]));
            }
            _compiler.Compile();
        }
        finally
        {
            foreach ((string file, string text) in originals)
            {
                Write(file, text);
            }
        }
    }

    private string Read(string file)
    {
        string path = Path.Combine(_root, file);
        return File.Exists(path) ? File.ReadAllText(path) : throw new InvalidDataException($"there is no {file}");
    }

    private void Write(string file, string text) => File.WriteAllText(Path.Combine(_root, file), text);
}
