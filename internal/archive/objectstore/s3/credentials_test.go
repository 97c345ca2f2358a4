package s3

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"
)

// isolate hides the machine's own settings from the library, and returns an empty home.
func isolate(t *testing.T) string {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	return home
}

func write(t *testing.T, file, text string) {
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
}

func TestTemporaryCredentialsAreRenewed(t *testing.T) {
	for variable, value := range map[string]string{
		"AWS_WEB_IDENTITY_TOKEN_FILE":        "HOME/keys",
		"AWS_CONFIG_FILE":                    "HOME/config",
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": "MOCK/role",
		"AWS_EC2_METADATA_SERVICE_ENDPOINT":  "MOCK/",
	} {
		t.Run(variable, func(t *testing.T) {
			home := isolate(t)
			const expired = "2001-01-01T00:00:00Z"
			signed := make(chan string, triesMax)
			mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case strings.HasPrefix(r.URL.Path, "/bucket"):
					signed <- r.Header.Get("Authorization")
				case r.Method == http.MethodPost:
					http.ServeFile(w, r, home+"/sts")
				case strings.HasSuffix(r.URL.Path, "/role"):
					http.ServeFile(w, r, home+"/keys")
				default:
					fmt.Fprint(w, "role")
				}
			}))
			defer mock.Close()
			write(t, home+"/config", "[default]\ncredential_process = cat "+home+"/keys")
			t.Setenv("AWS_ENDPOINT_URL", mock.URL) // also of STS
			t.Setenv(variable, strings.NewReplacer("HOME", home, "MOCK", mock.URL).Replace(value))
			s, err := New(Address{Bucket: "bucket", Region: "here"}, os.Getenv)
			require.NoError(t, err)
			defer s.Close()
			for _, id := range []string{"first", "second"} {
				write(t, home+"/keys", fmt.Sprintf(`{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"s","Expiration":%q}`, id, expired))
				write(t, home+"/sts", `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>`+
					"<AccessKeyId>"+id+"</AccessKeyId><SecretAccessKey>s</SecretAccessKey><Expiration>"+expired+"</Expiration>"+
					"</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>")
				require.NoError(t, s.Replace(t.Context(), "a", nil))
				require.Contains(t, <-signed, "Credential="+id)
			}
		})
	}
}

func TestARewrittenFileIsReadAgain(t *testing.T) {
	file := filepath.Join(isolate(t), ".aws", "credentials")
	_, err := chooseProvider(os.Getenv)
	require.ErrorIs(t, err, errNoCredentials)
	require.NoError(t, os.Mkdir(filepath.Dir(file), 0o700))
	provider, err := chooseProvider(os.Getenv)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		c := credentials.New(provider)
		_, err := c.GetWithContext(nil)
		require.ErrorContains(t, err, file)
		require.NotErrorIs(t, err, fs.ErrNotExist)
		write(t, file, "[default]\ntop-secret\n")
		_, err = c.GetWithContext(nil)
		require.NotContains(t, err.Error(), "top-secret")

		for _, step := range []struct{ written, want string }{{"first", "first"}, {"", "first"}, {"second", "second"}} {
			write(t, file, "[default]\naws_secret_access_key=s\naws_access_key_id="+step.written)
			time.Sleep(rereadEvery)
			v, err := c.GetWithContext(nil)
			require.NoError(t, err)
			require.Equal(t, step.want, v.AccessKeyID)
		}
	})
}

func TestRefusedDeleteNamesItsPermission(t *testing.T) {
	t.Parallel()
	err := fake(t, func() (int, string) { return http.StatusForbidden, "AccessDenied" }).Delete(t.Context(), "a")
	require.ErrorContains(t, err, "s3:DeleteObject")
}
