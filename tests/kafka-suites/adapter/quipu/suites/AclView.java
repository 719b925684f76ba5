package quipu.suites;

import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.CreateAclsResponseData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsResponseData;
import org.apache.kafka.common.message.DeleteAclsResponseData.DeleteAclsFilterResult;
import org.apache.kafka.common.message.DescribeAclsResponseData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsResponse;
import org.apache.kafka.common.requests.DescribeAclsRequest;
import org.apache.kafka.common.requests.DescribeAclsResponse;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.AclDeleteResult.AclBindingDeleteResult;
import org.apache.kafka.server.authorizer.AuthorizableRequestContext;
import org.apache.kafka.server.authorizer.Authorizer;
import scala.Option;
import scala.jdk.javaapi.OptionConverters;

/** The methods of Kafka's authorizer that list and change ACLs, answered by a super user's requests. */
public record AclView(Supplier<QuipuNode> broker) {
    /** Returns the authorizer, if the config names one. */
    public Option<Plugin<Authorizer>> plugin(KafkaConfig config) {
        return OptionConverters.toScala(Optional.ofNullable(config.getString("authorizer.class.name"))
                .filter(name -> !name.isEmpty())
                .map(name -> Plugin.wrapInstance(StandIn.of(Authorizer.class, this), null, "authorizer.class.name")));
    }

    public Iterable<AclBinding> acls(AclBindingFilter filter) {
        var response = broker.get().ask(new DescribeAclsRequest.Builder(filter).build().data(), DescribeAclsResponseData.class);
        Errors.forCode(response.errorCode()).maybeThrow();
        return DescribeAclsResponse.aclBindings(response.resources());
    }

    public List<CompletableFuture<AclCreateResult>> createAcls(AuthorizableRequestContext context, List<AclBinding> acls) {
        var request = new CreateAclsRequestData().setCreations(acls.stream().map(CreateAclsRequest::aclCreation).toList());
        return broker.get().ask(request, CreateAclsResponseData.class).results().stream()
                .map(result -> result.errorCode() == 0
                        ? AclCreateResult.SUCCESS
                        : new AclCreateResult(Errors.forCode(result.errorCode()).exception(result.errorMessage())))
                .map(CompletableFuture::completedFuture)
                .toList();
    }

    public List<CompletableFuture<AclDeleteResult>> deleteAcls(
            AuthorizableRequestContext context, List<AclBindingFilter> filters) {
        var request = new DeleteAclsRequestData().setFilters(filters.stream().map(DeleteAclsRequest::deleteAclsFilter).toList());
        return broker.get().ask(request, DeleteAclsResponseData.class).filterResults().stream()
                .map(AclView::deleteResult)
                .map(CompletableFuture::completedFuture)
                .toList();
    }

    private static AclDeleteResult deleteResult(DeleteAclsFilterResult result) {
        if (result.errorCode() != 0) {
            return new AclDeleteResult(Errors.forCode(result.errorCode()).exception(result.errorMessage()));
        }
        return new AclDeleteResult(
                result.matchingAcls().stream().map(DeleteAclsResponse::aclBinding).map(AclBindingDeleteResult::new).toList());
    }
}
