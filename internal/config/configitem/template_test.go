package configitem

import (
	"strings"
	"testing"
)

func TestTemplateHidesWhatCompleteReturns(t *testing.T) {
	f := func(item Item, document, public string) {
		t.Helper()
		template, err := item.Template([]byte(document))
		if err != nil || strings.Contains(template, "s3cret") || !strings.Contains(template, public) {
			t.Errorf("%s: %v\n%s", item.Name, err, template)
		}
		if content, same, err := item.Complete([]byte(template), []byte(document)); err != nil || !same || !strings.Contains(string(content), "s3cret") {
			t.Errorf("%s: same %t, %v\n%s", item.Name, same, err, content)
		}
		if _, _, err := item.Complete([]byte(template), nil); err == nil {
			t.Errorf("%s: a secret that the fleet lacks is kept", item.Name)
		}
	}
	find := func(name string) Item {
		item, _ := Find(name)
		return item
	}
	f(find(TokenSecret), "s3cret", Hidden)
	f(find(Webhook), "url = 'https://a/s3cret'\nsecrets = ['s3cret1', 's3cret2']\nheaders = { url = 's3cret' }\nunknown = 's3cret'", "url = ")
	f(find(Apps), "[url]\nurl = 'https://u:s3cret@a/'\n[b]\nurl = 'https://b/?s3cret'", "[b]")
	f(find(Pusher), "[a]\nkey = 'public'\nwebhook_url = 'https://a/s3cret'", "public")
	f(find(ACME), "domains = ['b.example', 'a.example']\ndirectory = 'https://ca'\neab_key_id = 'i'\neab_key = 's3crets3crets3crets3cret'", `["a.example"]`)
	// A later item needs only its declaration.
	f(Item{Name: "later", Form: FormTable, Named: true, Public: []string{"limit", "rules"}}, "['room:*']\nlimit = 5\nkey = 's3cret'\n[['room:*'.rules]]\nwho = 'all'", "limit = 5")
}

func TestNewSecretBesideTheKeptOnes(t *testing.T) {
	item, _ := Find(Webhook)
	template := []byte("secrets = ['new', '" + Hidden + "']")
	content, same, err := item.Complete(template, []byte("secrets = ['a', 'b']"))
	if err != nil || same || string(content) != `secrets = ["new", "a", "b"]`+"\n" {
		t.Fatalf("%s, %t, %v", content, same, err)
	}
	if _, same, _ := item.Complete(template, content); !same {
		t.Error("the same template changes the list again")
	}
}
