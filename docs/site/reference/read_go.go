// Prints the entries (see entry.py) of the package in a folder as JSON, by go/doc.
package main

import (
	"encoding/json"
	"go/ast"
	"go/doc"
	"go/format"
	"go/parser"
	"go/token"
	"log"
	"os"
	"strings"
)

type entry struct {
	Name      string   `json:"name"`
	Signature string   `json:"signature"`
	Text      string   `json:"text"`
	Parent    string   `json:"parent"`
	IsField   bool     `json:"is_field"`
	Bases     []string `json:"bases,omitempty"`
}

var (
	files   = token.NewFileSet()
	pkg     *doc.Package
	entries []entry
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func source(node any) string {
	var text strings.Builder
	check(format.Node(&text, files, node))
	return text.String()
}

func markdown(comment string) string { return strings.TrimSpace(string(pkg.Markdown(comment))) }

func addFunctions(functions []*doc.Func, parent, prefix string) {
	for _, f := range functions {
		entries = append(entries, entry{Name: prefix + f.Name, Signature: source(f.Decl),
			Text: markdown(f.Doc), Parent: parent})
	}
}

func addValues(groups []*doc.Value, parent string) {
	for _, group := range groups {
		for _, spec := range group.Decl.Specs {
			value := spec.(*ast.ValueSpec)
			comment := value.Doc.Text() + value.Comment.Text()
			if len(group.Decl.Specs) == 1 {
				comment += group.Doc
			}
			value.Doc, value.Comment = nil, nil
			for _, name := range value.Names {
				entries = append(entries, entry{Name: name.Name, Text: markdown(comment),
					Signature: group.Decl.Tok.String() + " " + source(value), Parent: parent})
			}
		}
	}
}

func addType(t *doc.Type) {
	spec := t.Decl.Specs[0].(*ast.TypeSpec)
	self := entry{Name: t.Name, Signature: "type " + source(spec), Text: markdown(t.Doc)}
	if structure, ok := spec.Type.(*ast.StructType); ok {
		self.Signature = "type " + t.Name + " struct"
		for _, field := range structure.Fields.List {
			if field.Names == nil {
				self.Bases = append(self.Bases, strings.TrimPrefix(source(field.Type), "*"))
			}
			for _, name := range field.Names {
				entries = append(entries, entry{Name: t.Name + "." + name.Name, Parent: t.Name,
					Signature: source(field.Type), IsField: true,
					Text: markdown(field.Doc.Text() + field.Comment.Text())})
			}
		}
	}
	// A generic interface only constrains a driver's type, and its signature says all.
	if methods, ok := spec.Type.(*ast.InterfaceType); ok && spec.TypeParams == nil {
		self.Signature = "type " + t.Name + " interface"
		for _, method := range methods.Methods.List {
			for _, name := range method.Names {
				entries = append(entries, entry{Name: t.Name + "." + name.Name, Parent: t.Name,
					Signature: name.Name + strings.TrimPrefix(source(method.Type), "func"),
					Text:      markdown(method.Doc.Text())})
			}
		}
	}
	entries = append(entries, self)
	addValues(append(t.Consts, t.Vars...), t.Name)
	addFunctions(t.Funcs, t.Name, "")
	addFunctions(t.Methods, t.Name, t.Name+".")
}

func main() {
	parsed, err := parser.ParseDir(files, os.Args[1], nil, parser.ParseComments)
	check(err)
	pkg = doc.New(parsed["fencedb"], "fencedb", 0)
	addValues(append(pkg.Consts, pkg.Vars...), "")
	for _, t := range pkg.Types {
		addType(t)
	}
	addFunctions(pkg.Funcs, "", "")
	check(json.NewEncoder(os.Stdout).Encode(entries))
}
