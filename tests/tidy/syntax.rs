//! What the rules need from the syntax tree of a Rust file. The tree itself cannot be shared
//! between the threads of the tests.

use proc_macro2::{Ident, TokenStream, TokenTree};
use syn::visit::{self, Visit};
use syn::{Attribute, Expr, FnArg, Item, Lit, Meta, Pat, UseTree};

/// The findings in the syntax tree of one file.
#[derive(Default)]
pub(crate) struct Syntax {
    /// Each imported path, and each other path of two or more names.
    pub(crate) paths: Vec<NamedPath>,
    /// For each `mod name;`, where its file is.
    pub(crate) modules: Vec<ModuleFile>,
    /// The lines of functions with a tuple pattern for a parameter, outside of tests.
    pub(crate) tuple_parameters: Vec<usize>,
    /// The lines of `let (a, b) = (x, y)`, outside of tests.
    pub(crate) tuple_lets: Vec<usize>,
}

/// A path that the code names.
pub(crate) struct NamedPath {
    pub(crate) line: usize,
    pub(crate) anchor: Anchor,
    /// The names from the root of the crate, or the names as written for [`Anchor::Other`].
    pub(crate) names: Vec<String>,
    pub(crate) usage: Usage,
}

/// The first word of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Anchor {
    Crate,
    Super,
    /// Another crate, a child module or an imported name.
    Other,
}

/// Where a path stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Usage {
    /// In code that is part of every build.
    Code,
    /// In an item with `#[cfg(test)]`.
    Test,
    /// In the arguments or the definition of a macro.
    Macro,
    /// In a `use` of an inline module.
    Alias,
}

/// The file of a module.
pub(crate) enum ModuleFile {
    /// The path of the module, below the module of the file that declares it.
    Named(String),
    /// The value of a `#[path]` attribute.
    Path(String),
}

impl Syntax {
    /// Reads a file. `module` is its module, from the root of the crate.
    pub(crate) fn of(file: &syn::File, module: Vec<String>) -> Syntax {
        let mut reader = Reader {
            syntax: Syntax::default(),
            file_module: module,
            inline_modules: Vec::new(),
            usage: Usage::Code,
        };

        reader.visit_file(file);
        reader.syntax
    }
}

struct Reader {
    syntax: Syntax,
    file_module: Vec<String>,
    /// The inline modules around the current item, outermost first.
    inline_modules: Vec<String>,
    usage: Usage,
}

impl Reader {
    /// Calls `read` with another usage. Whatever is inside of a test remains a test.
    fn within(&mut self, usage: Usage, read: impl FnOnce(&mut Reader)) {
        let outer = self.usage;
        if outer != Usage::Test {
            self.usage = usage;
        }

        read(self);
        self.usage = outer;
    }

    /// Calls `read` for an item with these attributes.
    fn item(&mut self, attributes: &[Attribute], read: impl FnOnce(&mut Reader)) {
        let usage = if attributes.iter().any(is_cfg_test) { Usage::Test } else { self.usage };
        self.within(usage, read);
    }

    fn add_path(&mut self, words: &[Ident]) {
        let Some(last) = words.last() else { return };
        let mut names: Vec<String> = words.iter().map(Ident::to_string).collect();

        let anchor = match names[0].as_str() {
            "crate" => {
                names.remove(0);
                Anchor::Crate
            }
            "super" => {
                let steps = names.iter().take_while(|name| *name == "super").count();
                let mut base = [&self.file_module[..], &self.inline_modules].concat();
                base.truncate(base.len().saturating_sub(steps));
                names.splice(..steps, base);
                Anchor::Super
            }
            _ => Anchor::Other,
        };

        let line = last.span().start().line;
        self.syntax.paths.push(NamedPath { line, anchor, names, usage: self.usage });
    }

    /// Adds every path of a tree such as `a::{b, c::{d, e}}`.
    fn add_use_tree(&mut self, prefix: &[Ident], tree: &UseTree) {
        let with = |word: &Ident| [prefix, std::slice::from_ref(word)].concat();

        match tree {
            UseTree::Path(path) => self.add_use_tree(&with(&path.ident), &path.tree),
            UseTree::Name(name) => self.add_path(&with(&name.ident)),
            UseTree::Rename(rename) => self.add_path(&with(&rename.ident)),
            UseTree::Glob(_) => self.add_path(prefix),
            UseTree::Group(group) => {
                group.items.iter().for_each(|branch| self.add_use_tree(prefix, branch));
            }
        }
    }

    /// Adds each `a::b::c` among the tokens of a macro, which syn does not parse.
    fn add_macro_paths(&mut self, stream: TokenStream) {
        let mut paths: Vec<Vec<Ident>> = Vec::new();
        let mut colons = 0;

        for tree in stream {
            match &tree {
                TokenTree::Ident(word) => match paths.last_mut() {
                    Some(path) if colons == 2 => path.push(word.clone()),
                    _ => paths.push(vec![word.clone()]),
                },
                TokenTree::Punct(punct) if punct.as_char() == ':' => {
                    colons += 1;
                    continue;
                }
                TokenTree::Group(group) => {
                    self.add_macro_paths(group.stream());
                    paths.push(Vec::new());
                }
                TokenTree::Punct(_) | TokenTree::Literal(_) => paths.push(Vec::new()),
            }
            colons = 0;
        }

        paths.iter().filter(|path| path.len() > 1).for_each(|path| self.add_path(path));
    }
}

impl<'ast> Visit<'ast> for Reader {
    fn visit_item(&mut self, item: &'ast Item) {
        self.item(attributes(item), |reader| visit::visit_item(reader, item));
    }

    fn visit_impl_item_fn(&mut self, function: &'ast syn::ImplItemFn) {
        self.item(&function.attrs, |reader| visit::visit_impl_item_fn(reader, function));
    }

    fn visit_item_mod(&mut self, module: &'ast syn::ItemMod) {
        self.inline_modules.push(module.ident.to_string());

        match &module.content {
            Some((_, items)) => {
                for item in items {
                    let usage =
                        if matches!(item, Item::Use(_)) { Usage::Alias } else { self.usage };
                    self.within(usage, |reader| reader.visit_item(item));
                }
            }
            None => self.syntax.modules.push(match module.attrs.iter().find_map(path_value) {
                Some(path) => ModuleFile::Path(path),
                None => ModuleFile::Named(self.inline_modules.join("/")),
            }),
        }

        self.inline_modules.pop();
    }

    fn visit_item_use(&mut self, item: &'ast syn::ItemUse) {
        self.add_use_tree(&[], &item.tree);
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        if path.segments.len() > 1 {
            let words: Vec<Ident> = path.segments.iter().map(|part| part.ident.clone()).collect();
            self.add_path(&words);
        }

        visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, call: &'ast syn::Macro) {
        self.visit_path(&call.path);
        self.within(Usage::Macro, |reader| reader.add_macro_paths(call.tokens.clone()));
    }

    fn visit_signature(&mut self, signature: &'ast syn::Signature) {
        let has_tuple = signature.inputs.iter().any(|input| match input {
            FnArg::Typed(parameter) => is_tuple(&parameter.pat),
            FnArg::Receiver(_) => false,
        });
        if has_tuple && self.usage != Usage::Test {
            self.syntax.tuple_parameters.push(signature.ident.span().start().line);
        }

        visit::visit_signature(self, signature);
    }

    fn visit_local(&mut self, local: &'ast syn::Local) {
        // With `else`, the tuple matches several values at once, which separate lines cannot do.
        if let Some(init) = &local.init
            && init.diverge.is_none()
            && matches!(*init.expr, Expr::Tuple(_))
            && is_tuple(&local.pat)
            && self.usage != Usage::Test
        {
            self.syntax.tuple_lets.push(local.let_token.span.start().line);
        }

        visit::visit_local(self, local);
    }
}

fn is_tuple(pattern: &Pat) -> bool {
    match pattern {
        Pat::Tuple(tuple) => !tuple.elems.is_empty(),
        Pat::Type(typed) => is_tuple(&typed.pat),
        _ => false,
    }
}

fn is_cfg_test(attribute: &Attribute) -> bool {
    attribute.path().is_ident("cfg")
        && attribute.parse_args::<Ident>().is_ok_and(|condition| condition == "test")
}

/// Returns the value of `#[path = ".."]`.
fn path_value(attribute: &Attribute) -> Option<String> {
    let Meta::NameValue(pair) = &attribute.meta else { return None };
    let Expr::Lit(syn::ExprLit { lit: Lit::Str(value), .. }) = &pair.value else { return None };

    pair.path.is_ident("path").then(|| value.value())
}

fn attributes(item: &Item) -> &[Attribute] {
    match item {
        Item::Const(item) => &item.attrs,
        Item::Enum(item) => &item.attrs,
        Item::Fn(item) => &item.attrs,
        Item::Impl(item) => &item.attrs,
        Item::Macro(item) => &item.attrs,
        Item::Mod(item) => &item.attrs,
        Item::Static(item) => &item.attrs,
        Item::Struct(item) => &item.attrs,
        Item::Trait(item) => &item.attrs,
        Item::Type(item) => &item.attrs,
        Item::Use(item) => &item.attrs,
        _ => &[],
    }
}

#[test]
fn grouped_nested_and_relative_paths_are_resolved() {
    let text = "use crate::{ids::{A, B as C}, wire};
                mod inner { fn f() { super::super::g(); m!(x: crate::log::Y); } }";
    let file = syn::parse_file(text).expect("it is Rust");

    let syntax = Syntax::of(&file, vec!["a".into(), "b".into()]);

    let paths: Vec<String> = syntax.paths.iter().map(|path| path.names.join("::")).collect();
    assert_eq!(paths, ["ids::A", "ids::B", "wire", "a::g", "log::Y"]);
}
