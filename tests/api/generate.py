"""Writes a Rust program that uses everything a release exported, from rustdoc's JSON of that release.

The program compiles only while every path, signature, field, variant and trait implementation is still there.
README.md in this folder has the commands.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = Any

FORMAT_VERSION = 61
AUTO_TRAITS = {"Send", "Sync", "Unpin"}
# The compiler derives these beside PartialEq and Clone; no program can name them.
UNSTABLE_TRAITS = {"StructuralPartialEq", "TrivialClone"}
PRELUDE = {"Box", "Clone", "Copy", "Default", "Eq", "Fn", "FnMut", "FnOnce", "From", "Future", "Into", "IntoIterator"}
PRELUDE |= {"Iterator", "Option", "Ord", "PartialEq", "PartialOrd", "Send", "Sized", "String", "Sync", "Unpin", "Vec"}
# rustdoc gives the module that defines a type. These crates export theirs from a module at this depth.
EXPORT_DEPTHS = {"std": 2, "tokio": 2, "tonic": 1, "clap_builder": 1, "serde_core": 2}
CRATE_NAMES = {"core": "std", "alloc": "std", "clap_builder": "clap", "serde_core": "serde"}
OTHER_EXPORTS = {
    "prost::encoding": "prost::encoding",
    "prost::encoding::wire_type": "prost::encoding",
    "rustls::error": "tokio_rustls::rustls",
    "raft_proto::protos::eraftpb": "raft::eraftpb",
    "tokio::sync::watch": "tokio::sync::watch",
    "tokio::sync::mpsc::bounded": "tokio::sync::mpsc",
    "tokio::sync::broadcast": "tokio::sync::broadcast",
    "core::sync::atomic": "std::sync::atomic",
    "tracing_appender::rolling::builder": "tracing_appender::rolling",
}


class UnnameableError(Exception):
    """A signature has a type that no public path leads to."""


def kind_of(item: Json) -> tuple[str, Json]:
    [(kind, inner)] = item["inner"].items()
    return kind, inner


def is_closed(item: Json) -> bool:
    return "non_exhaustive" in item["attrs"]


class Crate:
    """The public items of one crate, and how a program names them."""

    def __init__(self, file: Path, release: Release) -> None:
        self.data = json.loads(file.read_text(encoding="utf-8"))
        if self.data["format_version"] != FORMAT_VERSION:
            sys.exit(f"{file} is not in rustdoc's format {FORMAT_VERSION}: make it with Rust 1.100")
        self.release = release
        self.root = self.item(self.data["root"])
        # The public paths that lead to its items, from whichever crate.
        self.exports: list[tuple[str, int]] = []
        # What `Self` and an elided lifetime stand for in the signature that is being written.
        self.self_type = "Self"
        self.elided = "'_"

    def item(self, number: int) -> Json:
        return self.data["index"].get(str(number))

    def definition(self, number: int) -> str:
        known = self.data["paths"].get(str(number))
        return "::".join(known["path"]) if known else f"#{number}"

    def name(self, number: int) -> str:
        definition = self.definition(number)
        if definition in self.release.names:
            return self.release.names[definition].removeprefix("raftmq::")
        *modules, last = definition.split("::")
        if not modules or modules[0] in self.release.crates:
            raise UnnameableError(definition)
        if "::".join(modules) in OTHER_EXPORTS:
            return f"{OTHER_EXPORTS['::'.join(modules)]}::{last}"
        crate = CRATE_NAMES.get(modules[0], modules[0])
        if crate == "std" and last in PRELUDE:
            return last
        depth = EXPORT_DEPTHS.get(modules[0], EXPORT_DEPTHS.get(crate, 1))
        return "::".join([crate, *modules[1:depth], last])

    def lifetime(self, name: str | None) -> str:
        return self.elided if name in (None, "'_") else str(name)

    def arguments(self, arguments: Json) -> str:
        if not arguments:
            return ""
        if "parenthesized" in arguments:
            return self.call(arguments["parenthesized"]["inputs"], arguments["parenthesized"]["output"])
        inner = arguments["angle_bracketed"]
        each = [self.type(one["type"]) if "type" in one else self.lifetime(one["lifetime"]) for one in inner["args"]]
        for constraint in inner["constraints"]:
            each.append(f"{constraint['name']} = {self.type(constraint['binding']['equality']['type'])}")
        return f"<{', '.join(each)}>" if each else ""

    def call(self, inputs: list[Json], output: Json) -> str:
        outer, self.elided = self.elided, "'_"
        text = f"({', '.join(map(self.type, inputs))})" + (f" -> {self.type(output)}" if output else "")
        self.elided = outer
        return text

    def path(self, path: Json) -> str:
        return self.name(path["id"]) + self.arguments(path["args"])

    def trait(self, bound: Json) -> str:
        names = ", ".join(parameter["name"] for parameter in bound["generic_params"])
        maybe = "?" if bound.get("modifier") == "maybe" else ""
        return (f"for<{names}> " if names else "") + maybe + self.path(bound["trait"])

    def bounds(self, bounds: list[Json]) -> str:
        # A list of captures is left out: a wrapper has other parameters.
        named = [one for one in bounds if "use" not in one]
        return " + ".join(
            self.lifetime(b["outlives"]) if "outlives" in b else self.trait(b["trait_bound"]) for b in named
        )

    def type(self, described: Json) -> str:
        [(kind, inner)] = described.items()
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "generic":
                return self.self_type if inner == "Self" else str(inner)
            case "primitive":
                return "!" if inner == "never" else str(inner)
            case "borrowed_ref":
                lifetime, target = self.lifetime(inner["lifetime"]), self.type(inner["type"])
                target = f"({target})" if target.startswith(("dyn ", "impl ")) else target
                return "&" + ("" if lifetime == "'_" else f"{lifetime} ") + "mut " * bool(inner["is_mutable"]) + target
            case "tuple":
                return f"({', '.join(map(self.type, inner))}{',' * (len(inner) == 1)})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                lifetimes = [self.lifetime(inner["lifetime"])] if inner["lifetime"] else []
                return "dyn " + " + ".join([*map(self.trait, inner["traits"]), *lifetimes])
            case "function_pointer":
                return "fn" + self.call([one for _, one in inner["sig"]["inputs"]], inner["sig"]["output"])
            case "qualified_path":
                return f"<{self.type(inner['self_type'])} as {self.path(inner['trait'])}>::{inner['name']}"
        sys.exit(f"a type of the kind {kind} is new here: add it to Crate.type")

    def generics(self, *lists: Json, more: tuple[str, ...] = ()) -> tuple[str, str]:
        """The parameters and the where clause of these lists together."""
        names, clauses = list(more), []
        for generics in lists:
            for parameter in generics["params"]:
                of_type = parameter["kind"].get("type", {})
                if not of_type.get("is_synthetic"):
                    bounds = self.bounds(of_type.get("bounds", []))
                    names.append(parameter["name"] + (f": {bounds}" if bounds else ""))
            for predicate in generics["where_predicates"]:
                bound = predicate["bound_predicate"]
                clauses.append(f"{self.type(bound['type'])}: {self.bounds(bound['bounds'])}")
        names.sort(key=lambda name: not name.startswith("'"))
        return f"<{', '.join(names)}>" if names else "", f" where {', '.join(clauses)}" if clauses else ""


class Release:
    """All crates of a release. Their items are public as far as `raft_log` and `raftmq` lead to them."""

    def __init__(self, folder: Path) -> None:
        self.crates = {file.stem: Crate(file, self) for file in sorted(folder.glob("raft*.json"))}
        self.homes = {
            (known["kind"], *known["path"]): (crate, int(number))
            for crate in self.crates.values()
            for number, known in crate.data["paths"].items()
            if known["crate_id"] == 0
        }
        for name in ("raft_log", "raftmq"):
            self.walk(self.crates[name], self.crates[name].root, name)
        self.names: dict[str, str] = {}
        for crate in self.crates.values():
            crate.exports.sort()
            for path, number in sorted(crate.exports, key=lambda export: len(export[0]), reverse=True):
                self.names[crate.definition(number)] = path

    def home(self, crate: Crate, number: int) -> tuple[Crate, int]:
        """The crate that defines an item, and its number there."""
        known = crate.data["paths"].get(str(number))
        return self.homes.get((known["kind"], *known["path"]), (crate, number)) if known else (crate, number)

    def walk(self, crate: Crate, module: Json, path: str) -> None:
        for item in map(crate.item, module["inner"]["module"]["items"]):
            kind, inner = kind_of(item)
            name, number = (inner["name"], inner["id"]) if kind == "use" else (item["name"], item["id"])
            home, number = self.home(crate, number)
            target = home.item(number)
            if kind == "use" and inner["is_glob"]:
                self.walk(home, target, path)
                continue
            home.exports.append((f"{path}::{name}", number))
            if target and "module" in target["inner"]:
                self.walk(home, target, f"{path}::{name}")


class Program:
    """The lines that use the items of one crate."""

    def __init__(self, crate: Crate) -> None:
        self.crate = crate
        self.lines = [f"use {path} as _;" for path, _ in crate.exports]
        self.left_out: list[str] = []
        for number in dict.fromkeys(number for _, number in crate.exports):
            item = crate.item(number)
            if item and item["crate_id"] == 0:
                self.use(item, crate.name(number))

    def add(self, what: str, lines: Iterator[str]) -> None:
        try:
            self.lines.extend(f"const _: () = {{ {line} }};" for line in list(lines))
        except UnnameableError as error:
            self.left_out.append(f"{what} ({error})")
        self.crate.self_type, self.crate.elided = "Self", "'_"

    def use(self, item: Json, name: str) -> None:
        kind, inner = kind_of(item)
        if kind == "function":
            self.add(name, self.function(name, inner))
        elif kind in ("constant", "type_alias"):
            self.add(name, self.value(name, kind, inner))
        elif kind == "trait":
            self.add(name, self.implementation(name, inner))
        elif kind in ("struct", "enum"):
            self.add(name, self.shape(name, item))
            blocks = [self.crate.item(number)["inner"]["impl"] for number in inner["impls"]]
            blocks = [block for block in blocks if not block["blanket_impl"] and not block["is_negative"]]
            self.add(f"the traits of {name}", self.traits(inner, [one for one in blocks if one["trait"]]))
            for block in blocks:
                if not block["trait"]:
                    self.members(block)

    def value(self, name: str, kind: str, inner: Json) -> Iterator[str]:
        described = self.crate.type(inner["type"])
        if kind == "type_alias":
            parameters, _ = self.crate.generics(inner["generics"])
            yield f"fn f{parameters}(v: *const {name}{parameters}) -> *const ({described}) {{ v }}"
        else:
            yield f"const C: {described} = {name};"

    def function(self, name: str, function: Json, *outer: Json, more: tuple[str, ...] = ()) -> Iterator[str]:
        """A function with the released signature that calls today's."""
        crate, header, inputs = self.crate, function["header"], function["sig"]["inputs"]
        types = [crate.type(described) for _, described in inputs]
        if inputs and inputs[0][0] == "self" and types[0].startswith("&") and not types[0].startswith("&'"):
            types[0], more, crate.elided = "&'this " + types[0][1:], ("'this", *more), "'this"
        output = f" -> {crate.type(function['sig']['output'])}" if function["sig"]["output"] else ""
        crate.elided = "'_"
        parameters, clauses = crate.generics(*outer, function["generics"], more=more)
        own = [one for one in function["generics"]["params"] if "type" in one["kind"]]
        explicit = ", ".join(one["name"] for one in own if not one["kind"]["type"]["is_synthetic"])
        call = f"{name}{f'::<{explicit}>' * bool(explicit)}({', '.join(f'a{at}' for at in range(len(types)))})"
        if header["is_async"]:
            # Programs spawn the futures of the client.
            call = f"send({call}).await" if name.startswith("<client::") and not own else f"{call}.await"
        prefix = "const " * header["is_const"] + "async " * header["is_async"]
        declared = ", ".join(f"a{at}: {described}" for at, described in enumerate(types))
        yield f"{prefix}fn f{parameters}({declared}){output}{clauses} {{ {call} }}"

    def pattern(self, name: str, item: Json, kind: Json) -> str:
        """A match arm that names every field, with its type."""
        if isinstance(kind, str):
            return f"{name} {{ .. }} => {{}}" if is_closed(item) else f"{name} => {{}}"
        [(form, inner)] = kind.items()
        numbers = inner if form == "tuple" else inner["fields"]
        fields = [self.crate.item(number) for number in numbers if number is not None]
        has_more = is_closed(item) or (None in numbers if form == "tuple" else inner["has_stripped_fields"])
        bound = [f"{'r#type' if one['name'] == 'type' else one['name']}: f{at}" for at, one in enumerate(fields)]
        checks = ""
        for at, field in enumerate(fields):
            try:
                # A pointer, unlike a reference, is not coerced through Deref.
                checks += f"let _: *const {self.crate.type(field['inner']['struct_field'])} = f{at}; "
            except UnnameableError as error:
                self.left_out.append(f"the type of {name}.{field['name']} ({error})")
        return f"{name} {{ {', '.join(bound + ['..'] * has_more)} }} => {{ {checks}}}"

    def shape(self, name: str, item: Json) -> Iterator[str]:
        """A match without a wildcard: it breaks as a struct literal would, and as a new variant would break it."""
        kind, inner = kind_of(item)
        parameters, clauses = self.crate.generics(inner["generics"])
        names = ", ".join(parameter["name"] for parameter in inner["generics"]["params"])
        self.crate.self_type = f"{name}<{names}>" if names else name
        if kind == "struct":
            arms = [self.pattern(name, item, inner["kind"])]
        else:
            variants = map(self.crate.item, inner["variants"])
            arms = [self.pattern(f"{name}::{one['name']}", one, one["inner"]["variant"]["kind"]) for one in variants]
            arms += ["_ => {}"] * is_closed(item)
        yield f"fn f{parameters}(v: &{self.crate.self_type}){clauses} {{ match v {{ {' '.join(arms)} }} }}"

    def members(self, block: Json) -> None:
        for member in map(self.crate.item, block["items"]):
            kind, inner = kind_of(member)
            self.crate.self_type = self.crate.type(block["for"]).replace("'_", "'own")
            path = f"<{self.crate.self_type}>::{member['name']}"
            if kind == "function":
                self.add(path, self.function(path, inner, block["generics"], more=("'own",) * ("'own" in path)))
            else:
                self.add(path, self.value(path, kind, inner))

    def traits(self, declared: Json, blocks: list[Json]) -> Iterator[str]:
        """Requires the traits of a type, all in one line as far as their parameters are the same."""
        crate = self.crate
        grouped: dict[tuple[str, str, str, str], list[str]] = {}
        for block in blocks:
            last = crate.definition(block["trait"]["id"]).split("::")[-1]
            if last in UNSTABLE_TRAITS or (block["is_synthetic"] and last not in AUTO_TRAITS):
                continue
            crate.self_type = crate.type(block["for"])
            generics = block["generics"]
            if block["is_synthetic"]:
                # rustdoc leaves the bounds of the type's declaration out of these.
                generics = generics | {"params": declared["generics"]["params"]}
            names = "".join(f"{one['name']}, " for one in generics["params"] if "type" in one["kind"])
            crate.elided = "'any"
            trait = crate.path(block["trait"]) if block["trait"]["args"] else self.with_types(block)
            crate.elided = "'_"
            key = (*crate.generics(generics), names, crate.self_type)
            grouped.setdefault(key, []).append("for<'any> " * ("'any" in trait) + trait)
        for (parameters, clauses, names, of), traits in grouped.items():
            required = f"fn is<{parameters[1:-1] + ', ' if parameters else ''}It: {' + '.join(traits)}>(){clauses} {{}}"
            yield f"{required} fn f{parameters}(){clauses} {{ is::<{names}{of}>() }}"

    def with_types(self, block: Json) -> str:
        """The name of an implemented trait, with the values of its associated types."""
        members = [self.crate.item(number) for number in block["items"]]
        types = [(one["name"], one["inner"]["assoc_type"]["type"]) for one in members if "assoc_type" in one["inner"]]
        values = []
        for name, described in types:
            try:
                values.append(f"{name} = {self.crate.type(described)}")
            except UnnameableError as error:
                self.left_out.append(f"{self.crate.self_type}::{name} ({error})")
        return self.crate.path(block["trait"]) + (f"<{', '.join(values)}>" if values else "")

    def implementation(self, name: str, trait: Json) -> Iterator[str]:
        """Calls every method of a trait, and implements the trait with the items that were required."""
        crate, required = self.crate, []
        parameters, _ = crate.generics(trait["generics"])
        for member in map(crate.item, trait["items"]):
            kind, inner = kind_of(member)
            if kind != "function":
                value = f"<It as {name}>::{member['name']}"
                declared = "type {}" if kind == "assoc_type" else f"const {{}}: {crate.type(inner['type'])}"
                required.append(f"{declared.format(member['name'])} = {value};")
                continue
            crate.self_type = "It"
            path = f"<It as {name}{parameters}>::{member['name']}"
            yield from self.function(path, inner, trait["generics"], more=(f"It: {name}{parameters}",))
            crate.self_type = "Self"
            if not inner["has_body"]:
                required.append(self.stub(member["name"], inner))
        supertraits = crate.bounds(trait["bounds"])
        header = f"impl<It: {name}> {name} for Own<It>" + (f" where Self: {supertraits}" if supertraits else "")
        yield f"struct Own<It>(It); {header} {{ {' '.join(required)} }}"

    def stub(self, name: str, function: Json) -> str:
        crate, output = self.crate, function["sig"]["output"]
        parameters, clauses = crate.generics(function["generics"])
        inputs = [f"{'self' if one == 'self' else '_'}: {crate.type(of)}" for one, of in function["sig"]["inputs"]]
        returns = f" -> {crate.type(output)}" if output else ""
        bodies = {" -> impl Future": "async { loop {} }", " -> impl Fn": "|_| loop {}", "": "loop {}"}
        body = next(body for start, body in bodies.items() if returns.startswith(start))
        return f"fn {name}{parameters}({', '.join(inputs)}){returns}{clauses} {{ {body} }}"


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit("usage: generate.py FOLDER [EARLIER.rs ...]; the folder holds raft_log.json and raftmq*.json")
    earlier = {line for name in sys.argv[2:] for line in Path(name).read_text(encoding="utf-8").splitlines()}
    print("// Written by generate.py. Never edit it: a line that does not compile shows a broken promise.")
    print("use raftmq::*;\nfn send<T: Send>(future: T) -> T { future }")
    for crate in Release(Path(sys.argv[1])).crates.values():
        program = Program(crate)
        for line in program.lines + [f"// Not checked: {what}" for what in program.left_out]:
            if line not in earlier:
                print(line)


if __name__ == "__main__":
    main()
