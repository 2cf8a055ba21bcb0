package fleetfile

import (
	"fmt"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/config/settings"
)

// Schema returns the JSON Schema of the file for a fleet with these knobs. It checks names and types, but no ranges.
func Schema(knobs []keeperapi.KnobInfo) settings.Schema {
	scope := omittable(settings.Table())
	for _, k := range knobs {
		if configitem.AppKnob(k.Name) == nil {
			scope.Add(k.Name, knobSchema(k.Decl))
		}
	}
	limits, r := settings.Table(), knob.NewRegistry()
	configitem.NewAppKnobs(r, "name")
	for _, k := range r.List() {
		limits.Add(strings.TrimPrefix(k.Name, "app.name."), knobSchema(keeperapi.DeclOf(k)))
	}
	scope.Add("app", named(limits, "limits of each application"))
	scope["patternProperties"] = settings.Schema{`^app\.`: true}
	for _, k := range nodeconfig.Keys() {
		if k.Live {
			scope.Add(k.Name, orOmit(k.Schema()))
		}
	}
	file := settings.File("The configuration of a pushfleet fleet, for pushctl apply")
	for _, item := range configitem.All() {
		if item.Name == configitem.ACME {
			file.Add(domains, itemSchema(item))
		} else if item.Name != configitem.Settings && !item.Internal {
			scope.Add(item.Knob(), itemSchema(item))
		}
	}
	ref := settings.Schema{"$ref": "#/definitions/scope"}
	file["definitions"], file["patternProperties"] = settings.Schema{"scope": scope}, settings.Schema{"^[^=]+=.+$": ref}
	file.Add(string(keeperapi.Fleet), ref)
	file.Add(string(tokens), named(fieldsSchema(tokenFields()), "API tokens by name"))
	return file
}

func omittable(t settings.Schema) settings.Schema {
	t.Add("omit", settings.Schema{"const": true, "description": "takes back what an earlier file has"})
	return t
}

func orOmit(s settings.Schema) settings.Schema {
	return settings.Schema{"description": s["description"], "anyOf": []settings.Schema{s, omittable(settings.Table())}}
}

func named(entry settings.Schema, help string) settings.Schema {
	return omittable(settings.Schema{"type": "object", "description": help, "properties": map[string]settings.Schema{}, "additionalProperties": entry})
}

func fieldsSchema(fields []string) settings.Schema {
	t := omittable(settings.Table())
	for _, field := range fields {
		t.Add(field, settings.Schema{})
	}
	return t
}

func knobSchema(d keeperapi.Decl) settings.Schema {
	s := settings.Schema{"type": []string{"string", "number"}, "default": d.Default,
		"description": fmt.Sprintf("%s Takes effect: %s. Risk: %s.", d.Help, d.Acts, d.Risk)}
	switch {
	case d.List():
		s["type"] = []string{"array", "string"}
	case d.Type == "bool":
		s["type"] = []string{"boolean", "string"}
	case d.Type == "enum":
		s["enum"] = d.Values
	}
	return orOmit(s)
}

func itemSchema(item configitem.Item) settings.Schema {
	forms := []settings.Schema{fieldsSchema(referenceFields())}
	switch {
	case item.Named:
		forms = append(forms, named(fieldsSchema(item.Fields()), item.Help))
	case item.Form == configitem.FormTable:
		forms = append(forms, fieldsSchema(item.Fields()))
	case item.Form != configitem.FormSecret:
		forms = append(forms, settings.Schema{"type": "array"})
	}
	return settings.Schema{"description": item.Help, "anyOf": forms}
}
