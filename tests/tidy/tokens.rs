//! What the rules need from the tokens of a Rust file. Unlike the syntax tree, the tokens include
//! the arguments and definitions of macros.

use proc_macro2::{Delimiter, Group, Ident, TokenStream, TokenTree};

/// The findings in the tokens of one file.
#[derive(Default)]
pub(crate) struct Tokens {
    /// Each `unsafe`, `async` and `static mut`.
    pub(crate) keywords: Vec<Name>,
    /// The names of the types, traits and modules that the file defines.
    pub(crate) definitions: Vec<Name>,
    pub(crate) macro_calls: Vec<MacroCall>,
    /// Each `allow`, `expect` and `ignore`.
    pub(crate) exemptions: Vec<Exemption>,
}

/// A name and its line.
pub(crate) struct Name {
    pub(crate) text: String,
    pub(crate) line: usize,
}

impl Name {
    pub(crate) fn of(ident: &Ident) -> Name {
        Name { text: ident.to_string(), line: ident.span().start().line }
    }
}

pub(crate) struct MacroCall {
    pub(crate) name: Name,
    /// The first token of the arguments, if it is a word.
    pub(crate) first_word: Option<String>,
}

/// An attribute that switches off a lint or a test.
pub(crate) struct Exemption {
    pub(crate) first_line: usize,
    pub(crate) last_line: usize,
    /// The text between the brackets.
    pub(crate) text: String,
}

impl Tokens {
    pub(crate) fn of(stream: TokenStream) -> Tokens {
        let mut tokens = Tokens::default();
        tokens.read(stream);
        tokens
    }

    fn read(&mut self, stream: TokenStream) {
        let trees: Vec<TokenTree> = stream.into_iter().collect();

        for (at, tree) in trees.iter().enumerate() {
            let following = &trees[at + 1..];
            match tree {
                TokenTree::Ident(word) => self.read_word(word, following),
                TokenTree::Punct(punct) if punct.as_char() == '#' => self.read_attribute(following),
                TokenTree::Group(group) => self.read(group.stream()),
                TokenTree::Punct(_) | TokenTree::Literal(_) => {}
            }
        }
    }

    fn read_word(&mut self, word: &Ident, following: &[TokenTree]) {
        match following {
            _ if word == "unsafe" || word == "async" => self.keywords.push(Name::of(word)),
            [TokenTree::Ident(next), ..] if word == "static" && next == "mut" => {
                self.keywords.push(Name { text: "static mut".into(), ..Name::of(word) });
            }
            [TokenTree::Ident(name), ..] if begins_definition(word) => {
                self.definitions.push(Name::of(name));
            }
            [TokenTree::Punct(bang), TokenTree::Group(arguments), ..] if bang.as_char() == '!' => {
                let first_word = first_word(arguments);
                self.macro_calls.push(MacroCall { name: Name::of(word), first_word });
            }
            _ => {}
        }
    }

    /// Reads what follows a `#`: brackets, or `!` and brackets.
    fn read_attribute(&mut self, following: &[TokenTree]) {
        let ([TokenTree::Group(group), ..] | [TokenTree::Punct(_), TokenTree::Group(group), ..]) =
            following
        else {
            return;
        };

        if group.delimiter() == Delimiter::Bracket
            && matches!(first_word(group).as_deref(), Some("allow" | "expect" | "ignore"))
        {
            self.exemptions.push(Exemption {
                first_line: group.span().start().line,
                last_line: group.span().end().line,
                text: group.stream().to_string(),
            });
        }
    }
}

fn begins_definition(word: &Ident) -> bool {
    ["struct", "enum", "trait", "type", "mod"].iter().any(|keyword| word == keyword)
}

fn first_word(group: &Group) -> Option<String> {
    match group.stream().into_iter().next()? {
        TokenTree::Ident(word) => Some(word.to_string()),
        _ => None,
    }
}

#[test]
fn comments_and_strings_are_not_code() {
    let text = "/// unsafe\nfn a<'a>() { let _ = \"async\"; /* unsafe */ b! { unsafe {} } }";
    let tokens = Tokens::of(text.parse().expect("it is Rust"));

    let [keyword] = &tokens.keywords[..] else { panic!("the code has one keyword") };
    assert_eq!((keyword.text.as_str(), keyword.line), ("unsafe", 2));
}
